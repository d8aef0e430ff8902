package logical

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

//go:embed schema.sql
var schemaSQL string

// object is a schema object, such as a table or an index. See schema.sql.
type object struct {
	Stage      int // the object's position in the creation order
	Name       string
	Table      string // the table that owns the object, if any
	Definition string
	Creates    bool   // Definition is a statement that creates the object
	Drop       string // the statement that drops the object; empty if there is none

	// For a view, Columns is a select list of nulls with the view's column names and types. For a table, Columns defines the columns
	// that the table both inherits and declares itself.
	Columns string

	// For a view or a trigger, UsedTypes has the type of each table column that the object uses.
	UsedTypes map[string]string
}

// A stage is an object's position in the creation order, as numbered in schema.sql. These stages need special handling.
const (
	rolesStage     = 0
	functionsStage = 15
	sequencesStage = 20
	tablesStage    = 30
	columnsStage   = 31
	orderStage     = 32 // the order of a table's columns
	rowsStage      = 50 // tables are copied at this point; no object has this stage
	viewsStage     = 70
)

// replacesInPlace reports whether Definition also updates an existing object. Such an object is not dropped first,
// because other objects may depend on it.
func (o object) replacesInPlace() bool {
	return o.Stage == functionsStage || o.Stage == sequencesStage || o.Stage == columnsStage || o.Drop == ""
}

// blocksTypeChange reports whether the object uses a column that has another type in want. PostgreSQL does not change the type of a
// column that is in use, so the object must be replaced even if its definition is the same.
func (o object) blocksTypeChange(want object) bool {
	for column, have := range o.UsedTypes {
		if wanted, used := want.UsedTypes[column]; used && wanted != have {
			return true
		}
	}
	return false
}

func (o object) hash() []byte {
	sum := sha256.Sum256([]byte(o.Definition))
	return sum[:]
}

func listObjects(ctx context.Context, q querier) ([]object, error) {
	rows, err := q.Query(ctx, schemaSQL)
	if err != nil {
		return nil, fmt.Errorf("read the schema: %w", err)
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[object])
}

// saveBaseline stores the baseline: a hash of each schema object at the start of the stream. Two major versions may print
// the same object differently, so each server's schema is first compared with its own baseline.
func (s Stream) saveBaseline(ctx context.Context, tx pgx.Tx) error {
	objects, err := listObjects(ctx, tx)
	if err != nil {
		return err
	}
	_, err = tx.CopyFrom(ctx, pgx.Identifier{s.name(), "baseline"}, []string{"name", "hash"},
		pgx.CopyFromSlice(len(objects), func(i int) ([]any, error) { return []any{objects[i].Name, objects[i].hash()}, nil }))
	return err
}

// schema is the current schema and the baseline of one database on one server.
type schema struct {
	objects  []object // in creation order
	current  map[string]object
	baseline map[string][]byte
}

func (s Stream) readSchema(ctx context.Context, conn *pgx.Conn) (schema, error) {
	sc := schema{current: map[string]object{}, baseline: map[string][]byte{}}
	rows, err := conn.Query(ctx, s.sql(`SELECT name, hash FROM @@.baseline`)) //nolint:rowserrcheck // ForEachRow checks rows.Err
	if err != nil {
		return sc, err
	}
	var name string
	var hash []byte
	if _, err := pgx.ForEachRow(rows, []any{&name, &hash}, func() error { sc.baseline[name] = hash; return nil }); err != nil {
		return sc, err
	}
	sc.objects, err = listObjects(ctx, conn)
	for _, o := range sc.objects {
		sc.current[o.Name] = o
	}
	return sc, err
}

// isUnchanged reports whether an object matches the baseline. An object that is absent from both is unchanged.
func (sc schema) isUnchanged(name string) bool {
	o, exists := sc.current[name]
	hash, existed := sc.baseline[name]
	return exists == existed && (!exists || bytes.Equal(hash, o.hash()))
}

// step is a statement that creates, alters or drops an object.
type step struct {
	object

	sql string
}

// changes are the statements that make the schema of the target server (To) match that of the source server (From).
type changes struct {
	roles         []step   // shared by all databases
	before, after []step   // run before and after the tables are copied
	added         []string // tables that are missing on To
	gaps          []string // differences that no statement can transfer
}

// diffSchema compares To's current schema with from, the schema of From.
func (p pair) diffSchema(ctx context.Context, from schema) (changes, error) {
	to, err := p.readSchema(ctx, p.to)
	if err != nil {
		return changes{}, err
	}
	d := schemaDiff{database: p.database, from: from, to: to}
	for _, o := range slices.Backward(to.objects) {
		if d.differs(o) {
			d.planDrop(o)
		}
	}
	for _, o := range from.objects {
		if d.differs(o) {
			d.planCreate(o)
		}
	}
	d.after = append(d.after, d.replacedViews...)
	slices.SortStableFunc(d.after, func(a, b step) int { return a.Stage - b.Stage })
	return d.changes, nil
}

type schemaDiff struct {
	changes

	database      string
	from, to      schema
	replacedViews []step // run after the new views are created, because a replaced view may read a newer view
}

// canReplaceView reports whether an object is a view on both servers, and has at most gained columns at the end.
// Other changed views are dropped with their dependents, as they were on From, and prepareSchema plans the dependents again.
func (d *schemaDiff) canReplaceView(name string) bool {
	want, have := d.from.current[name], d.to.current[name]
	return have.Stage == viewsStage && have.Columns != "" && strings.HasPrefix(want.Columns+",", have.Columns+",")
}

// planViewReplacement keeps the view, because other objects may depend on it. Until the final definition is installed, the view has a
// placeholder query that depends on no table or view.
func (d *schemaDiff) planViewReplacement(o object) {
	placeholder := fmt.Sprintf("CREATE OR REPLACE VIEW %s AS SELECT %s WHERE false", strings.TrimPrefix(o.Name, "view "), o.Columns)
	d.before = slices.Insert(d.before, 0, step{o, placeholder})
	d.replacedViews = append(d.replacedViews, step{o, "CREATE OR REPLACE" + strings.TrimPrefix(o.Definition, "CREATE")})
}

// differs reports whether an object differs between the servers. Different definitions do not count if neither server
// has changed the object since the baseline.
func (d *schemaDiff) differs(o object) bool {
	want, wanted := d.from.current[o.Name]
	have, exists := d.to.current[o.Name]
	if have.blocksTypeChange(want) {
		return true
	}
	return (wanted != exists || want.Definition != have.Definition) && (!d.from.isUnchanged(o.Name) || !d.to.isUnchanged(o.Name))
}

func (d *schemaDiff) addGap(o object, change string) {
	prefix := "in database " + d.database + ", "
	if o.Stage == rolesStage {
		prefix = ""
	}
	d.gaps = append(d.gaps, prefix+o.Name+" "+change)
}

// planDrop plans to drop from To an object that From has dropped or redefined. Dropping a column is safe, because its
// table is copied in full.
func (d *schemaDiff) planDrop(o object) {
	_, wanted := d.from.current[o.Name]
	_, tableStays := d.from.current["table "+o.Table]
	inDroppedTable := o.Table != "" && !tableStays && o.Stage != tablesStage
	switch {
	case wanted && (o.replacesInPlace() || o.Stage == tablesStage || d.canReplaceView(o.Name)):
	case inDroppedTable && (o.Stage < rowsStage || o.Drop == ""): // The object is dropped with its table.
	case o.Drop == "":
		d.addGap(o, "was dropped")
	case o.Stage == rolesStage:
		d.roles = append(d.roles, step{o, o.Drop})
	default:
		d.before = append(d.before, step{o, o.Drop})
	}
}

// canReachColumnOrder reports whether dropping columns and appending others can turn the column order have into want.
func canReachColumnOrder(want, have object) bool {
	columns := func(o object) []string {
		_, list, _ := strings.Cut(strings.TrimSuffix(o.Definition, "'"), "'")
		return strings.Split(list, ",")
	}
	wanted := columns(want)
	staying := slices.DeleteFunc(columns(have), func(name string) bool { return !slices.Contains(wanted, name) })
	return len(staying) <= len(wanted) && slices.Equal(staying, wanted[:len(staying)])
}

// planCreate plans to create or update an object on To.
func (d *schemaDiff) planCreate(o object) {
	have, exists := d.to.current[o.Name]
	if !exists && o.Stage == tablesStage {
		d.added = append(d.added, o.Table)
	}
	switch {
	case exists && (!o.Creates || o.Stage == tablesStage || o.Stage == orderStage && !canReachColumnOrder(o, have)):
		d.addGap(o, "has changed")
	case !o.Creates:
		d.addGap(o, "is new")
	case o.Stage == rolesStage:
		d.roles = append(d.roles, step{o, o.Definition})
	case d.canReplaceView(o.Name):
		d.planViewReplacement(o)
	case o.Stage == tablesStage: // ADD COLUMN cannot declare a column that the table has inherited.
		d.before = append(d.before, step{o, strings.Replace(o.Definition, o.Table+" ()", o.Table+" ("+o.Columns+")", 1)})
	case o.Stage < rowsStage:
		d.before = append(d.before, step{o, o.Definition})
	default:
		d.after = append(d.after, step{o, o.Definition})
	}
}
