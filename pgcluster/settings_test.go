package pgcluster_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestValidSettingName(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"work_mem": true, "auto_explain.log_min_duration": true, "_x": true,
		"": false, "Work_Mem": false, "a\nfsync": false, "a = b": false, "a.b.c": false, "1a": false, "a-b": false,
	} {
		if got := pgcluster.ValidSettingName(name); got != want {
			t.Errorf("ValidSettingName(%q) = %v", name, got)
		}
	}
}

func TestOutOfBounds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, value, want string }{
		{"work_mem", "-1", ""},
		{"log_min_messages", "FATAL", ""},
		{"log_min_messages", "Panic", "rewind or a clone"},
		{"wal_receiver_timeout", "2s", ""},
		{"wal_receiver_timeout", " 1500 ms ", ""},
		{"wal_receiver_timeout", "2000", ""},
		{"wal_receiver_timeout", "2001", "an idle primary"},
		{"wal_receiver_timeout", "0", "an idle primary"},
		{"wal_receiver_timeout", "60s", "must be from 1s to 2s, such as 2000ms"},
		{"wal_receiver_timeout", "0.5s", "an idle primary"},
		{"wal_receiver_timeout", "NaN", "an idle primary"},
		{"wal_receiver_timeout", "soon", "an idle primary"},
		{"wal_receiver_timeout", "", "an idle primary"},
		{"wal_sender_timeout", "5s", ""},
		{"wal_sender_timeout", "0", "writes wait for that standby"},
		{"wal_sender_timeout", "1min", "writes wait for that standby"},
		{"wal_sender_timeout", "1e300d", "writes wait for that standby"},
		{"wal_retrieve_retry_interval", "1s", ""},
		{"wal_retrieve_retry_interval", "5000", "a new primary"},
		{"wal_receiver_status_interval", "1", ""},
		{"wal_receiver_status_interval", "0", "reports its WAL position"},
		{"wal_receiver_status_interval", "10", "reports its WAL position"},
		{"max_slot_wal_keep_size", "64MB", ""},
		{"max_slot_wal_keep_size", "-1", "fill the disk"},
	} {
		got := pgcluster.OutOfBounds(tt.name, tt.value)
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("OutOfBounds(%s, %q) = %q, want %q", tt.name, tt.value, got, tt.want)
		}
	}
}

func TestOwnedSetting(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"fsync", "synchronous_standby_names", "include", "primary_slot_name"} {
		if !pgcluster.OwnedSetting(name) {
			t.Errorf("%s is not managed by xpd", name)
		}
	}
	if pgcluster.OwnedSetting("work_mem") {
		t.Error("work_mem belongs to the agent")
	}
	if all := pgcluster.OwnedSettings(); !slices.IsSorted(all) {
		t.Errorf("not sorted: %v", all)
	}
}

// The table of settings is sorted and consistent: every default is within its setting's own limits.
func TestSettings(t *testing.T) {
	t.Parallel()
	all := pgcluster.Settings()
	if !slices.IsSortedFunc(all, func(a, b pgcluster.Setting) int { return strings.Compare(a.Name, b.Name) }) {
		t.Error("not sorted by name: a setting that is out of place is not found")
	}
	for i, s := range all {
		if i > 0 && s.Name == all[i-1].Name {
			t.Errorf("%s: twice", s.Name)
		}
		if !pgcluster.ValidSettingName(s.Name) {
			t.Errorf("%s: not the name of a setting", s.Name)
		}
		value := s.Default
		if s.Receiver != nil {
			value = *s.Receiver // This value applies to the cluster's own replication connections.
		}
		if why := pgcluster.OutOfBounds(s.Name, value); why != "" {
			t.Errorf("%s: %q by default: %s", s.Name, value, why)
		}
		if n, err := strconv.Atoi(s.Default); err == nil && n < s.Least {
			t.Errorf("%s: %d by default, and at least %d", s.Name, n, s.Least)
		}
		if s.OneOf != nil && s.Default != "" && !slices.Contains(s.OneOf, s.Default) {
			t.Errorf("%s: %q by default, and one of %q", s.Name, s.Default, s.OneOf)
		}
		if s.StandbyNeeds != "" && s.Default == "" && s.BuiltIn == "" {
			t.Errorf("%s: a standby depends on this setting, but its default is unknown", s.Name)
		}
	}
}
