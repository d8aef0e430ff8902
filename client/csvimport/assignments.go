package csvimport

import (
	"context"
	"errors"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
)

// Assignments maps the columns of a file to assignments.
type Assignments struct {
	Experiment       string    // the experiment's key
	UnitType         string    // the type of all units, such as user
	UnitColumn       string    // the name of the column with the unit's ID
	TreatmentColumn  string    // the name of the column with the treatment's key
	AssignedAtColumn string    `json:",omitempty"` // the name of the column with the time of assignment, if any
	AssignedAt       time.Time `json:",omitzero"`  // the time for all lines; without this or a column, the start of the run
	NoExposure       bool      `json:",omitempty"` // do not also record an exposure at the time of assignment

	Reading // how to interpret ambiguous cells
}

// AssignmentSender stores a batch of assignments. *client.Client implements it.
type AssignmentSender interface {
	ImportAssignments(ctx context.Context, batch client.AssignmentImport) (client.ImportResult, error)
}

// ImportAssignments imports the assignments in a file.
func ImportAssignments(ctx context.Context, to AssignmentSender, o Options, a Assignments) (Result, error) {
	if err := a.validate(); err != nil {
		return Result{}, err
	}
	batch := func(rows []client.ImportedAssignment) client.AssignmentImport {
		return client.AssignmentImport{Experiment: a.Experiment, UnitType: a.UnitType, Exposed: !a.NoExposure, Rows: rows}
	}
	p := plan[client.ImportedAssignment]{
		mapping: a,
		columns: []string{a.UnitColumn, a.TreatmentColumn, a.AssignedAtColumn},
		bind:    a.bind,
		send: func(ctx context.Context, rows []client.ImportedAssignment) (client.ImportResult, error) {
			return to.ImportAssignments(ctx, batch(rows))
		},
	}
	var notes serviceNotes
	if loader, ok := to.(assignmentLoader); ok {
		p.load = func(ctx context.Context, part client.ImportPart, rows []client.ImportedAssignment) (client.ImportResult, error) {
			result, err := loader.LoadAssignments(ctx, part, batch(rows))
			notes.addResult(result)
			return result, err
		}
		p.needsLastPart = true
	}
	defer notes.report(o)
	return runImport(ctx, o, p)
}

// assignmentLoader is implemented by senders that support bulk imports, such as *client.Client.
type assignmentLoader interface {
	LoadAssignments(ctx context.Context, part client.ImportPart, batch client.AssignmentImport) (client.ImportResult, error)
}

// assignmentParser converts lines to assignments. Its int fields are column indexes.
type assignmentParser struct {
	*unitColumn

	treatment   int
	at          *timeColumn
	defaultTime time.Time // the time of assignment if there is no time column
}

// bind finds the mapped columns in the header of t, and returns a parser for the lines of t.
func (a Assignments) bind(t *tabular.Table) (parser[client.ImportedAssignment], error) {
	p := &assignmentParser{defaultTime: a.AssignedAt}
	var errs [3]error
	p.unitColumn, errs[0] = newUnitColumn(t, a.UnitType, a.UnitColumn, a.Reading)
	p.treatment, errs[1] = t.Column(a.TreatmentColumn)
	p.at, errs[2] = newTimeColumn(t, a.AssignedAtColumn, a.Reading)
	return p, errors.Join(errs[:]...)
}

// inspect, resolveFormat and normalize handle the time column, the only column whose format must be detected. inspect examines
// one line and reports whether further lines can be skipped. resolveFormat ends that scan. normalize rewrites a time as RFC 3339.
func (p *assignmentParser) inspect(fields []string) bool { return p.at.inspect(fields) }
func (p *assignmentParser) resolveFormat(bool) error     { return p.at.resolveFormat() }
func (p *assignmentParser) normalize(row tabular.Row)    { p.at.normalize(row.Fields) }

func (p *assignmentParser) remarks() []string {
	return append(p.unitColumn.remarks(), p.at.listRemarks("a user's events count from midnight, even if they precede the exposure")...)
}

func (p *assignmentParser) parse(row tabular.Row) ([]client.ImportedAssignment, error) {
	fields := row.Fields
	unit, err := p.unitID(fields)
	if err != nil {
		return nil, err
	}
	treatment := tabular.Trim(fields[p.treatment])
	if treatment == "" {
		return nil, errors.New("the treatment is empty")
	}
	at, err := p.at.read(fields, p.defaultTime)
	if err != nil {
		return nil, err
	}
	return []client.ImportedAssignment{{Unit: unit, Treatment: treatment, AssignedAt: at}}, nil
}

// describe formats an assignment for a dry run.
func (p *assignmentParser) describe(a client.ImportedAssignment) string {
	text := a.Unit + " has " + a.Treatment
	if a.AssignedAt.IsZero() {
		return text + " since the run started"
	}
	return text + " since " + timeText(a.AssignedAt)
}
