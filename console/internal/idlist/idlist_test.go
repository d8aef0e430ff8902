package idlist_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/console/internal/idlist"
)

func TestRead(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ content, column, want string }{
		{"anna\r\n\r\nbob", "", "anna bob"},
		{"\ufeffUser ID\ranna\rbob\r", "", "anna bob"},
		{"{7}\nauth0|7\nID", "", "{7} auth0|7 ID"},
		{"\"auth0|7\"\n\"ID\"\n\"007\"", "", "auth0|7 ID 007"},
		{"\"id\"\n\"anna\",\n'bob',\n“cleo”", "", "anna bob cleo"},
		{"\xff\xfea\x00\n\x00b\x00", "", "a b"},
		{"Staff list\n\nid;city;User ID\n1;\"Bonn; Beuel\";anna\n2;Rome;bob\nTotal;;2\n", "", "anna bob"},
		{"city\tuser\nBonn\tanna\nRome\t\n", "", "anna"},
		{"id,Customer No\n1,anna\n2,bob", "customer no", "anna bob"},
		{"Bonn;anna\nRome;bob", "2", "anna bob"},
	} {
		if got, err := idlist.Read([]byte(tt.content), "user", tt.column); err != nil || strings.Join(got, " ") != tt.want {
			t.Errorf("%q = %q, %v; want %s", tt.content, got, err, tt.want)
		}
	}
}

func TestRead_refusesWhatItWouldMisread(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ content, column, want string }{
		{"email,customer\na@shop.example,anna", "", "line 1 has several columns (email, customer)"},
		{"anna, bob, cleo", "", "line 1 has several columns"},
		{"email,customer\na@shop.example,anna", "number", `no single column with the heading "number"`},
		{"anna,Bonn", "3", "line 1 has no column 3"},
		{"city,id\nBonn, Beuel,anna", "", "line 2 has more columns than the header"},
		{"id,city\nanna,\"Bonn\nbob,Rome\ncleo,Oslo\"\n", "", "stray quotes"},
		{"anna\n1.23E+15", "", "line 2: 1.23E+15 is an ID that a spreadsheet converted"},
		{"anna\nundefined", "", "line 2: the ID "},
		{"# Exported today\nuser_id\nanna", "", "line 2 is the heading user_id"},
		{"id,city\n", "", "has no IDs"},
	} {
		if got, err := idlist.Read([]byte(tt.content), "user", tt.column); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q = %q, %v; want the error %q", tt.content, got, err, tt.want)
		}
	}
}
