package migrations_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// Change data capture tools create a publication for all tables. PostgreSQL then refuses updates and deletes in any
// table without a replica identity.
func TestSchema_canBePublished(t *testing.T) {
	t.Parallel()
	_, err := pgtest.NewMigrated(t, migrations.Apply).Exec(t.Context(), `
CREATE PUBLICATION everything FOR ALL TABLES;
DO $$
DECLARE name text;
BEGIN
	FOR name IN SELECT format('%I.%I', schemaname, tablename) FROM pg_publication_tables LOOP
		EXECUTE format('DELETE FROM %s WHERE false', name);
	END LOOP;
END $$`)
	if err != nil {
		t.Error(err)
	}
}
