package pgstore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// domainRecord is the stored JSON form of a domain, without the fields that have their own columns.
type domainRecord struct {
	Parent      string                      `json:"parent,omitempty"`
	Description string                      `json:"description,omitempty"`
	Slots       [][2]int                    `json:"slots,omitempty"`
	Holdout     int                         `json:"holdout,omitempty"`
	Values      map[string]experiment.Value `json:"values,omitempty"`
	Withhold    bool                        `json:"withhold,omitempty"` // the holdout does not get shipped treatments either

	SecondPerson bool `json:"second_person,omitempty"` // experiments in the domain need another user's approval
}

// domainRow mirrors the domain table.
type domainRow struct {
	ID          int32        `db:"id"`
	Key         string       `db:"key"`
	Definition  domainRecord `db:"definition"`
	Version     int64        `db:"version"`
	Salt        []byte       `db:"salt"`
	HoldoutSalt []byte       `db:"holdout_salt"`
	CreatedAt   time.Time    `db:"created_at"`
	UpdatedAt   time.Time    `db:"updated_at"`
}

func (r domainRow) toDomain() experiment.Domain {
	d := experiment.Domain{
		ID: r.ID, Key: r.Key, Parent: r.Definition.Parent, Description: r.Definition.Description,
		Holdout: r.Definition.Holdout, Values: r.Definition.Values, Withhold: r.Definition.Withhold, SecondPerson: r.Definition.SecondPerson,
		Version: r.Version, CreatedAt: r.CreatedAt.UTC(), UpdatedAt: r.UpdatedAt.UTC(),
		Salt: r.Salt, HoldoutSalt: r.HoldoutSalt,
	}
	for _, s := range r.Definition.Slots {
		d.Slots = append(d.Slots, experiment.SlotRange{From: s[0], To: s[1]})
	}
	return d
}

func newDomainRecord(d experiment.Domain) domainRecord {
	r := domainRecord{Parent: d.Parent, Description: d.Description, Holdout: d.Holdout, Values: d.Values, Withhold: d.Withhold, SecondPerson: d.SecondPerson}
	for _, s := range d.Slots {
		r.Slots = append(r.Slots, [2]int{s.From, s.To})
	}
	return r
}

const domainsSQL = `
SELECT id, key, definition, version, salt, holdout_salt, created_at, updated_at
FROM domain
ORDER BY key`

func readDomains(ctx context.Context, q tables.Querier) ([]experiment.Domain, error) {
	rows, err := q.Query(ctx, domainsSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.Domain, error) {
		d, err := pgx.RowToStructByName[domainRow](r)
		return d.toDomain(), err
	})
}

// Domains returns all domains, sorted by key.
func (s *Store) Domains(ctx context.Context) ([]experiment.Domain, error) {
	var domains []experiment.Domain
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		domains, err = readDomains(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list domains: %w", err)
	}
	return domains, nil
}

// insertDomainSQL creates a domain unless it exists. The row of the root domain, experiment.EveryoneDomain, is created
// with the first domain, because all other domains are shares of the root.
const insertDomainSQL = `
INSERT INTO domain (key, definition, version, salt, holdout_salt, created_at, updated_at)
VALUES (@key, @definition, @version, @salt, @holdout_salt, @at, @at)
ON CONFLICT (key) DO NOTHING`

const updateDomainSQL = `
UPDATE domain SET definition = @definition, version = @version, updated_at = @at
WHERE key = @key`

// PutDomain creates or updates a domain. version must be the current version, or 0 to skip that check. It returns an
// *experiment.InvalidError or experiment.ErrConflict. Enrolled units stay enrolled, even if the domain shrinks or its
// holdout grows.
func (s *Store) PutDomain(ctx context.Context, d experiment.Domain, version int64) (experiment.Domain, error) {
	if err := d.Validate(); err != nil {
		return experiment.Domain{}, err
	}
	salts := [4][]byte{newSalt(), newSalt(), newSalt(), newSalt()}
	note := experiment.NoteOf(ctx)
	var stored experiment.Domain
	err := s.changeOrRequest(ctx, impactstore.Request{Kind: impact.KindDomain, Key: d.Key, Domain: &d}, func(ctx context.Context, tx pgx.Tx, _ *tables.Gate) (done bool, err error) {
		domains, err := readDomains(ctx, tx)
		if err != nil {
			return false, err
		}
		old, found := findDomain(domains, d.Key)
		stored = old
		if found && sameDomain(old, d) { // An earlier attempt of this call may have stored it.
			return true, nil
		}
		if version != 0 && old.Version != version {
			return false, experiment.ErrConflict
		}
		if err := checkDomainChange(ctx, tx, d, domains); err != nil {
			return false, err
		}
		if stored, err = writeDomain(ctx, tx, d, old.Version, salts, s.timestamp()); err != nil {
			return false, err
		}
		if !found && d.Key == experiment.EveryoneDomain { // The root domain existed implicitly.
			old = experiment.Domain{Key: d.Key, Version: 1, UpdatedAt: stored.CreatedAt}
		}
		return false, saveTargetVersion(ctx, tx, note, domainVersion(old), domainVersion(stored))
	})
	if err != nil {
		return experiment.Domain{}, fmt.Errorf("save domain %q: %w", d.Key, err)
	}
	return stored, nil
}

// checkDomainChange returns an error if d conflicts with the other domains or a flag, the caller may not store it, or a node is
// too old to support it.
func checkDomainChange(ctx context.Context, tx pgx.Tx, d experiment.Domain, domains []experiment.Domain) error {
	if err := d.CheckDomain(domains); err != nil {
		return err
	}
	if err := checkDomainRights(ctx, domains, d); err != nil {
		return err
	}
	flags, err := flagstore.ReadAll(ctx, tx)
	if err != nil {
		return err
	}
	if err := (experiment.Definitions{Flags: flags}).CheckFlagValues("values", d.Values); err != nil {
		return err
	}
	return requireDomainSupport(ctx, tx, d)
}

// writeDomain stores d as the version after previous, which is 0 for a new domain, and returns the stored domain. salts holds the
// bucketing salt and the holdout salt for d, followed by the same two salts for the root domain. Only a new row uses its salts.
func writeDomain(ctx context.Context, tx pgx.Tx, d experiment.Domain, previous int64, salts [4][]byte, at time.Time) (experiment.Domain, error) {
	definition, err := json.Marshal(newDomainRecord(d))
	if err != nil {
		return d, fmt.Errorf("encode domain: %w", err)
	}
	if d.Key == experiment.EveryoneDomain {
		previous = max(previous, 1)
	}
	var b pgx.Batch
	args := pgx.NamedArgs{
		"key": d.Key, "definition": definition, "version": tables.NextVersion(ctx, previous), "salt": salts[0], "holdout_salt": salts[1], "at": at,
	}
	b.Queue(insertDomainSQL, pgx.NamedArgs{
		"key": experiment.EveryoneDomain, "definition": []byte(`{}`), "version": 1, "salt": salts[2], "holdout_salt": salts[3], "at": at,
	})
	if b.Queue(insertDomainSQL, args); previous > 0 {
		b.Queue(updateDomainSQL, args)
	}
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return d, err
	}
	domains, err := readDomains(ctx, tx)
	stored, _ := findDomain(domains, d.Key)
	return stored, err
}

func findDomain(domains []experiment.Domain, key string) (experiment.Domain, bool) {
	i := slices.IndexFunc(domains, func(d experiment.Domain) bool { return d.Key == key })
	if i < 0 {
		return experiment.Domain{}, false
	}
	return domains[i], true
}

func sameDomain(a, b experiment.Domain) bool {
	x, errX := json.Marshal(newDomainRecord(a))
	y, errY := json.Marshal(newDomainRecord(b))
	return errX == nil && errY == nil && string(x) == string(y)
}

// checkLayerDomain returns an *experiment.InvalidError if the domain of l does not exist or a node is too old to
// support domains.
func checkLayerDomain(ctx context.Context, tx pgx.Tx, l experiment.Layer) error {
	if l.Domain == "" || l.Domain == experiment.EveryoneDomain {
		return nil
	}
	domains, err := readDomains(ctx, tx)
	if err != nil {
		return err
	}
	if _, ok := findDomain(domains, l.Domain); !ok {
		return &experiment.InvalidError{Field: "domain", Reason: fmt.Sprintf("the domain %q does not exist: create the domain first", l.Domain)}
	}
	return requireTargetingSupport(ctx, tx)
}
