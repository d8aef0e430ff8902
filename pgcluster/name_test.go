package pgcluster_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestSlotName_roundTripsEveryNodeName(t *testing.T) {
	t.Parallel()
	const epoch = 1 << 40
	validSlotName := regexp.MustCompile(`^[a-z0-9_]{1,63}$`)
	for _, name := range []string{"n1", "db_1", "db-1", "DB-1", "Db_1", "a-", "ip-172-31-0-7", strings.Repeat("A", 31)} {
		id, err := pgcluster.ParseNodeID(name)
		if err != nil {
			t.Fatal(err)
		}
		slot := pgcluster.SlotName(epoch, id)
		if !validSlotName.MatchString(slot) {
			t.Errorf("PostgreSQL refuses %s, the slot of %s", slot, id)
		}
		if e, got, ok := pgcluster.ParseSlotName(slot); !ok || e != epoch || got != id {
			t.Errorf("ParseSlotName(%s) = %d, %s, %t; want %s", slot, e, got, ok, id)
		}
	}
	if got := pgcluster.SlotName(3, "db_1"); got != "xpd_3_db_1" {
		t.Errorf("the slot of a plain name is %s: older nodes stream through xpd_3_db_1", got)
	}
	for _, foreign := range []string{"xpd_3_0_db", "xpd_3_4_db", "xpd_3_2_d1", "xpd_3_01_db"} {
		if _, id, ok := pgcluster.ParseSlotName(foreign); ok {
			t.Errorf("%s was parsed as the slot of %s", foreign, id)
		}
	}
}
