package release

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

// An event trigger stands in for a session that creates a table between REASSIGN OWNED and DROP OWNED.
func TestReassignSQL_neverDropsATable(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	_, err := db.Exec(t.Context(), `
CREATE ROLE leaving;
CREATE FUNCTION create_table() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN CREATE TABLE late (); ALTER TABLE late OWNER TO leaving; END';
CREATE EVENT TRIGGER race ON ddl_command_start WHEN tag IN ('DROP OWNED') EXECUTE FUNCTION create_table();`+
		fmt.Sprintf(reassignSQL, "leaving", "CURRENT_USER"))
	if err == nil || !strings.Contains(err.Error(), "has just created an object") {
		t.Errorf("got %v, want a rollback because of the new table", err)
	}
}
