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

// object is a part of a database's schema. See schema.sql.
type object struct {
	Stage      int
	Name       string
	Table      string // that it goes with, if any
	Definition string
	Makes      bool   // Definition is a statement that makes it
	Drop       string // empty if it cannot be
}

// Stages of objects that are treated in a way of their own.
const (
	rolesStage     = 0
	functionsStage = 15
	sequencesStage = 20
	tablesStage    = 30
	columnsStage   = 31
	orderStage     = 32
	rowsStage      = 50
)

// replaces reports whether the definition also changes one that is there, on which others may depend.
func (o object) replaces() bool {
	return o.Stage == functionsStage || o.Stage == sequencesStage || o.Stage == columnsStage || o.Drop == ""
}

func (o object) hash() []byte {
	sum := sha256.Sum256([]byte(o.Definition))
	return sum[:]
}

func objects(ctx context.Context, q querier) ([]object, error) {
	rows, err := q.Query(ctx, schemaSQL)
	if err != nil {
		return nil, fmt.Errorf("read the schema: %w", err)
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[object])
}

// keepBaseline notes the schema as it is. Two versions do not write the same for all that is the same, so
// each is held against its own past first.
func (s Stream) keepBaseline(ctx context.Context, tx pgx.Tx) error {
	all, err := objects(ctx, tx)
	if err != nil {
		return err
	}
	_, err = tx.CopyFrom(ctx, pgx.Identifier{s.name(), "baseline"}, []string{"name", "hash"},
		pgx.CopyFromSlice(len(all), func(i int) ([]any, error) { return []any{all[i].Name, all[i].hash()}, nil }))
	return err
}

// schema is that of one end.
type schema struct {
	all      []object // in the order in which they can be made
	now      map[string]object
	baseline map[string][]byte
}

func (s Stream) schema(ctx context.Context, conn *pgx.Conn) (schema, error) {
	sc := schema{now: map[string]object{}, baseline: map[string][]byte{}}
	rows, err := conn.Query(ctx, s.sql(`SELECT name, hash FROM @@.baseline`)) //nolint:rowserrcheck // ForEachRow does
	if err != nil {
		return sc, err
	}
	var name string
	var hash []byte
	if _, err := pgx.ForEachRow(rows, []any{&name, &hash}, func() error { sc.baseline[name] = hash; return nil }); err != nil {
		return sc, err
	}
	sc.all, err = objects(ctx, conn)
	for _, o := range sc.all {
		sc.now[o.Name] = o
	}
	return sc, err
}

// kept reports whether an object is, or is missing, as it was when the stream began.
func (sc schema) kept(name string) bool {
	o, is := sc.now[name]
	hash, was := sc.baseline[name]
	return is == was && (!is || bytes.Equal(hash, o.hash()))
}

// step is a statement for an object.
type step struct {
	object

	sql string
}

// changes make To's schema like From's.
type changes struct {
	roles         []step   // are those of all databases
	before, after []step   // tables are filled
	added         []string // tables that To lacks
	gaps          []string
}

// compare holds To's schema as it is now against From's.
func (p pair) compare(ctx context.Context, from schema) (changes, error) {
	to, err := p.schema(ctx, p.to)
	if err != nil {
		return changes{}, err
	}
	d := difference{database: p.database, from: from, to: to}
	for _, o := range slices.Backward(to.all) {
		if d.differs(o) {
			d.remove(o)
		}
	}
	for _, o := range from.all {
		if d.differs(o) {
			d.add(o)
		}
	}
	return d.changes, nil
}

type difference struct {
	changes

	database string
	from, to schema
}

// differs is false for what neither end has changed.
func (d *difference) differs(o object) bool {
	want, wanted := d.from.now[o.Name]
	have, there := d.to.now[o.Name]
	return (wanted != there || want.Definition != have.Definition) && (!d.from.kept(o.Name) || !d.to.kept(o.Name))
}

func (d *difference) gap(o object, what string) {
	where := "in database " + d.database + ", "
	if o.Stage == rolesStage {
		where = ""
	}
	d.gaps = append(d.gaps, where+o.Name+" "+what)
}

// remove takes from To what From has no more, or has otherwise. A column may go: its table is copied.
func (d *difference) remove(o object) {
	_, wanted := d.from.now[o.Name]
	_, tableStays := d.from.now["table "+o.Table]
	switch {
	case wanted && (o.replaces() || o.Stage == tablesStage):
	case o.Table != "" && !tableStays && o.Stage != tablesStage && (o.Stage < rowsStage || o.Drop == ""): // it goes with its table
	case o.Drop == "":
		d.gap(o, "was dropped")
	case o.Stage == rolesStage:
		d.roles = append(d.roles, step{o, o.Drop})
	default:
		d.before = append(d.before, step{o, o.Drop})
	}
}

// follows reports whether columns come to the wanted order by dropping some, and adding others at the end.
func follows(want, have object) bool {
	columns := func(o object) []string {
		_, list, _ := strings.Cut(strings.TrimSuffix(o.Definition, "'"), "'")
		return strings.Split(list, ",")
	}
	wanted := columns(want)
	staying := slices.DeleteFunc(columns(have), func(name string) bool { return !slices.Contains(wanted, name) })
	return len(staying) <= len(wanted) && slices.Equal(staying, wanted[:len(staying)])
}

// add gives To what it lacks.
func (d *difference) add(o object) {
	have, there := d.to.now[o.Name]
	if !there && o.Stage == tablesStage {
		d.added = append(d.added, o.Table)
	}
	switch {
	case there && (!o.Makes || o.Stage == tablesStage || o.Stage == orderStage && !follows(o, have)):
		d.gap(o, "has changed")
	case !o.Makes:
		d.gap(o, "is new")
	case o.Stage == rolesStage:
		d.roles = append(d.roles, step{o, o.Definition})
	case o.Stage < rowsStage:
		d.before = append(d.before, step{o, o.Definition})
	default:
		d.after = append(d.after, step{o, o.Definition})
	}
}
