package recovery

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The test describes the key by hand, so that it also runs on versions without PERIOD.
func TestFindOrphan_periodMustBeCovered(t *testing.T) {
	t.Parallel()
	conn, err := connect(t.Context(), Conninfo(pgtest.New(t).Config().ConnString()), nil, nil)
	testkit.NoError(t, err)
	defer conn.Close(t.Context())
	testkit.NoError(t, execAll(t.Context(), conn, `
CREATE TABLE prices (id int, valid int4range); INSERT INTO prices VALUES (1, '[1,5)'), (1, '[5,9)');
CREATE TABLE offers (id int, during int4range); INSERT INTO offers VALUES (1, '[2,8)'), (1, '[2,12)'), (2, '[2,3)')`))
	k := foreignKey{
		Child: "offers", Parent: "prices", Match: "p.id = c.id AND p.valid && c.during", Applies: "true", Columns: "id, during", Values: "c.id, c.during",
		ChildPeriod: "during", ParentPeriod: "valid",
	}
	for condition, want := range map[string]string{"upper(during) = 8": "", "upper(during) = 12": `(id, during)=(1,"[2,12)")`, "id = 2": `(id, during)=(2,"[2,3)")`} {
		if got, err := k.findOrphan(t.Context(), conn, condition, "FOR KEY SHARE"); got != want || err != nil {
			t.Errorf("the orphan with %s is %q, %v; want %q", condition, got, err, want)
		}
	}
}
