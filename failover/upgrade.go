package failover

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Upgrade is a change to a newer major version of PostgreSQL, from the request until the old
// version is gone or is the cluster's again. docs/decisions/major-upgrade.md has the whole way.
type Upgrade struct {
	ID       uint64           `json:"id"` // of its operation
	From     int              `json:"from"`
	To       int              `json:"to"`
	Stage    UpgradeStage     `json:"stage"`
	Since    time.Time        `json:"since"`            // in that stage
	Reason   string           `json:"reason,omitempty"` // why it was given up, or its undoing was
	Keeper   pgcluster.NodeID `json:"keeper,omitempty"` // of the old version
	MaxPause time.Duration    `json:"max_pause_ns"`     // before the commit; then it goes back
	Paused   time.Duration    `json:"paused_ns"`        // for how long writes waited the last time

	Undo    uint64             `json:"undo,omitempty"`             // counted like operations
	Closed  time.Time          `json:"closed,omitzero"`            // since when writes wait
	End     pgcluster.Position `json:"end,omitzero"`               // of the primary whose data are taken
	Holders []pgcluster.NodeID `json:"holders,omitempty"`          // that had made the data of the generation when it was committed
	Rough   bool               `json:"rough_statistics,omitempty"` // the planner has no better ones yet
	// Level is what the cluster's wal_level was, if the way back has had it changed.
	Level *string `json:"wal_level_before,omitempty"`
}

// UpgradeStage is where an upgrade stands.
type UpgradeStage string

// Stages. An undoing that is given up leads back to StageUpgraded.
const (
	StageUpgrading UpgradeStage = "upgrading"
	StageGivenUp   UpgradeStage = "given up"
	StageUpgraded  UpgradeStage = "upgraded" // the old version is kept as the way back
	StageUndoing   UpgradeStage = "undoing"
	StageUndone    UpgradeStage = "undone"
	StageFinishing UpgradeStage = "finishing"
	StageFinished  UpgradeStage = "finished"
)

// unfinished reports whether there is an upgrade that something is left to do about.
func (u *Upgrade) unfinished() bool {
	return u != nil && u.Stage != StageGivenUp && u.Stage != StageUndone && u.Stage != StageFinished
}

// converting reports whether an upgrade or an undoing is under way that is not committed.
func (s State) converting() bool {
	return s.Op != nil && (s.Op.Kind == KindUpgrade || s.Op.Kind == KindUndo) && s.Generation.ID != s.Op.ID
}

// PlannedPause returns for how long an upgrade or its undoing may hold writes up, or 0 if none is under way.
func (s State) PlannedPause() time.Duration {
	if u := s.Upgrade; u != nil && (u.Stage == StageUpgrading || u.Stage == StageUndoing || !u.Closed.IsZero()) {
		return u.MaxPause
	}
	return 0
}

// generationFor returns the generation as orders to id name it.
func (s State) generationFor(id pgcluster.NodeID) pgcluster.Generation {
	g := s.Generation
	g.Made = s.Upgrade != nil && slices.Contains(s.Upgrade.Holders, id)
	return g
}

// UpgradeGoal returns what nodes do about upgrades without an order.
func (s State) UpgradeGoal() pgcluster.UpgradeGoal {
	g := pgcluster.UpgradeGoal{Ops: s.Ops, Generation: s.Generation.ID, Keeper: s.Generation.Keeper}
	u := s.Upgrade
	if u == nil {
		return g
	}
	if s.Op != nil && (s.converting() || s.Generation.Fresh) {
		g.Op = s.Op.ID
	}
	if s.Primary.Access == AccessOpen {
		g.Primary = s.Primary.Node
	}
	if u.Stage == StageUndoing {
		g.Undo = u.Undo
	}
	g.Major, g.Analyze, g.Unpublish = u.From, u.Rough, u.Stage == StageFinishing
	return g
}

// upgrader takes an upgrade, or its undoing, from phase to phase:
//
//	upgrade  prepare ─► checkpoint ─► stop ─► convert ─► link ─┬► promote ─► barrier ─► open
//	undo                              seal ─► drain ───► link ─┘
//	                                                        commit
//
// Before the commit no node has changed the data that count, and any trouble leads back to them.
// After it the state is that of a cluster whose primary and sync set have the new data and are all
// stopped, so that the rules of a failover know what to do about any trouble.
type upgrader struct{ d *decision }

func (u upgrader) step() {
	d, op := u.d, u.d.s.Op
	if up := d.s.Upgrade; !up.Closed.IsZero() && max(d.v.Wall.Sub(up.Closed), d.v.Now-d.v.PhaseSince) >= up.MaxPause {
		u.giveUp(fmt.Sprintf("writes have waited for %s, and it was only in phase %s", up.MaxPause, op.Phase))
		return
	}
	phases := map[Phase]func() string{ //nolint:exhaustive // the others are not an upgrade's
		PhasePrepare: u.prepare, PhaseCheckpoint: u.checkpoint, PhaseStop: u.stop, PhaseConvert: u.convert,
		PhaseLink: u.link, PhaseSeal: u.seal, PhaseDrain: u.drain,
	}
	if trouble := phases[op.Phase](); trouble != "" {
		u.giveUp(trouble)
	}
}

func (u upgrader) enter(ph Phase) {
	u.d.s.Op.enter(ph, u.d.v)
	u.d.v.PhaseSince = u.d.v.Now
	u.step()
}

// take orders a node to take a step until it has, and says what keeps it from that.
func (u upgrader) take(id pgcluster.NodeID, step pgcluster.UpgradeStep) (done bool, trouble string) {
	d, op, up := u.d, u.d.s.Op, u.d.s.Upgrade
	o := pgcluster.UpgradeOrder{ID: op.ID, Step: step, Major: up.To, Source: op.To, End: up.End}
	if op.Kind == KindUndo {
		o.Major = up.From
	}
	if step == pgcluster.StepDrain {
		o.Source = op.From
	}
	r, ok := d.v.report(id, d.p)
	switch {
	case d.v.silentFor(id) >= d.p.Silence:
		return false, fmt.Sprintf("%s fell silent", id)
	case !ok:
	case r.Order.Upgrade != o:
		d.order(pgcluster.Order{Node: id, Kind: pgcluster.OrderUpgrade, Upgrade: o})
	case r.Order.Error != "":
		return false, fmt.Sprintf("on %s: %s", id, r.Order.Error)
	default:
		return r.Order.Done, ""
	}
	return false, ""
}

// takeAll has the nodes that are to make the same data as the source take a step. One that cannot
// is left out, and cloned afterwards, as long as commits have enough others to wait for.
func (u upgrader) takeAll(step pgcluster.UpgradeStep) (done bool, trouble string) {
	op := u.d.s.Op
	done = true
	var rest []pgcluster.NodeID
	for _, id := range op.Todo {
		if taken, why := u.take(id, step); why != "" {
			trouble = why
		} else {
			rest, done = append(rest, id), done && taken
		}
	}
	if op.Todo = rest; trouble != "" && !u.enough(rest) {
		return false, trouble
	}
	return done, ""
}

// syncOf returns the rule of a primary whose standbys are those.
func (u upgrader) syncOf(ids []pgcluster.NodeID) pgcluster.SyncSet {
	sync := pgcluster.SyncSet{K: max(1, u.d.nextK())}
	for _, id := range ids {
		if u.d.s.mayJoin(id) {
			sync = sync.With(id)
		}
	}
	return sync
}

func (u upgrader) enough(ids []pgcluster.NodeID) bool {
	sync := u.syncOf(ids)
	return len(sync.Members) >= sync.K
}

// unwell says why the primary, which is open, must not be stopped; or "".
func (u upgrader) unwell() string {
	d, op := u.d, u.d.s.Op
	r, ok := d.v.report(op.From, d.p)
	switch {
	case d.v.silentFor(op.From) >= d.p.Silence || (ok && !r.Running()):
		return fmt.Sprintf("%s was lost before it was stopped", op.From)
	case d.v.Now-d.v.PhaseSince >= d.p.RestartWait:
		return fmt.Sprintf("phase %s took more than %s", op.Phase, d.p.RestartWait)
	case !ok:
		return ""
	}
	for _, id := range append([]pgcluster.NodeID{op.To}, op.Todo...) {
		if s, _ := r.Sender(id); !s.Streaming {
			return fmt.Sprintf("%s does not stream any more", id)
		}
	}
	return ""
}

// prepare has every node find the new programs and write the settings for them.
func (u upgrader) prepare() string {
	d, ready := u.d, true
	if why := u.unwell(); why != "" {
		return why
	}
	for _, m := range d.s.dataMembers() {
		done, trouble := u.take(m.ID, pgcluster.StepPrepare)
		if trouble != "" {
			return trouble
		}
		ready = ready && done && d.v.Reports[m.ID].Report.Config >= d.s.Settings.Version
	}
	if ready {
		u.enter(PhaseCheckpoint)
	}
	return ""
}

// checkpoint keeps all stops short. A standby can write out only what the primary has before.
func (u upgrader) checkpoint() string {
	d, op := u.d, u.d.s.Op
	if why := u.unwell(); why != "" {
		return why
	}
	for _, turn := range [][]pgcluster.NodeID{{op.From}, append([]pgcluster.NodeID{op.To}, op.Todo...)} {
		done := true
		for _, id := range turn {
			r, ok := d.v.report(id, d.p)
			if ok && r.Order.Kind != pgcluster.OrderCheckpoint {
				d.order(pgcluster.Order{Node: id, Kind: pgcluster.OrderCheckpoint})
			}
			done = done && ok && r.Order.Kind == pgcluster.OrderCheckpoint && r.Order.Done
		}
		if !done {
			return ""
		}
	}
	u.close()
	u.enter(PhaseStop)
	return ""
}

func (u upgrader) close() {
	u.d.s.Primary.Access, u.d.s.Upgrade.Closed = AccessClosed, u.d.v.Wall.UTC()
}

// stop waits for the primary's last checkpoint. From then on the upgrade can do without it.
func (u upgrader) stop() string {
	d, op := u.d, u.d.s.Op
	from, ok := d.v.report(op.From, d.p)
	switch stopped := ok && from.Shut() && from.Recruited == op.Epoch; {
	case stopped && from.PositionKnown:
		d.s.Upgrade.End = from.Position
		u.enter(PhaseConvert)
	case stopped:
		return fmt.Sprintf("%s was not shut down in order", op.From)
	case d.v.silentFor(op.From) >= d.p.Silence:
		return fmt.Sprintf("%s fell silent while it was stopped", op.From)
	default:
		d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderStop})
	}
	return ""
}

func (u upgrader) convert() string {
	converted, trouble := u.take(u.d.s.Op.To, pgcluster.StepConvert)
	if trouble != "" {
		return trouble
	}
	stopped, trouble := u.takeAll(pgcluster.StepConvert)
	if converted && stopped {
		u.enter(PhaseLink)
	}
	return trouble
}

func (u upgrader) seal() string {
	sealed, trouble := u.take(u.d.s.Op.From, pgcluster.StepSeal)
	if sealed {
		u.enter(PhaseDrain)
	}
	return trouble
}

func (u upgrader) drain() string {
	d, op := u.d, u.d.s.Op
	drained, trouble := u.take(op.To, pgcluster.StepDrain)
	made := d.v.Reports[op.To].Report.Upgrade.Made
	switch from, ok := d.v.report(op.From, d.p); {
	case drained && made != nil && made.ID == op.ID:
		d.s.Upgrade.End = made.End
		u.enter(PhaseLink)
	case d.v.silentFor(op.From) >= d.p.Silence || (ok && !from.Running()):
		return fmt.Sprintf("%s was lost before the old version had its last writes", op.From)
	case ok && streaming(from, d.s.Sync.Durable) < len(d.s.Sync.Durable.Members):
		return "a standby was lost, and the old version is sent only what all of them have"
	}
	return trouble
}

// link commits once enough nodes have the same data as the source.
func (u upgrader) link() string {
	d, op := u.d, u.d.s.Op
	r, ok := d.v.report(op.To, d.p)
	made := r.Upgrade.Made
	if d.v.silentFor(op.To) >= d.p.Silence || (ok && (made == nil || made.ID != op.ID)) {
		return fmt.Sprintf("%s was lost with the data that it had made", op.To)
	}
	step := pgcluster.StepLink
	if op.Kind == KindUndo {
		step = pgcluster.StepHalt
	}
	done, trouble := u.takeAll(step)
	if done && ok {
		u.commit(*made)
	}
	return trouble
}

// commit makes the new data the cluster's. The operation's epoch counts as the one that has written
// them, though nobody was let in; the next one opens them.
func (u upgrader) commit(made pgcluster.MadeData) {
	d, s, op, up := u.d, &u.d.s, u.d.s.Op, u.d.s.Upgrade
	backUpAnew(&d.draft, up.Closed)
	s.Origin = s.Cluster()
	s.Generation = pgcluster.Generation{ID: op.ID, Major: up.To, Epoch: op.Epoch, Replaces: s.SystemID, Keeper: op.From, Fresh: true}
	if op.Kind == KindUndo {
		s.Generation.Major, s.Generation.Keeper, s.Generation.Undoes = up.From, "", true
		u.restoreLevel()
	}
	up.Holders, up.Rough = append([]pgcluster.NodeID{op.To}, op.Todo...), op.Kind == KindUpgrade
	s.SystemID, s.Lineage, s.Floor = made.SystemID, made.Lineage, made.End
	s.Primary = Primary{Node: op.To, Epoch: op.Epoch, Access: AccessClosed}
	s.Epochs = append(s.Epochs, Epoch{Epoch: op.Epoch, Node: op.To, Timeline: made.End.Timeline})
	s.Epochs = s.Epochs[max(0, len(s.Epochs)-maxEpochs):]
	s.Sync = Sync{Durable: u.syncOf(op.Todo), Seq: s.Sync.Seq}
	d.record(Event{
		At: d.v.Wall, Epoch: op.Epoch, Kind: "committed", Node: op.To, From: op.From,
		Reason: fmt.Sprintf("the data of PostgreSQL %d count from now on, with system id %s", s.Generation.Major, made.SystemID),
	})
	op.From, op.Todo, op.Base = op.To, nil, Base{Epoch: op.Epoch, Timeline: math.MaxUint32}
	op.Epoch++
	d.setSync(s.Sync.Durable)
	op.enter(PhasePromote, d.v)
	d.v.PhaseSince = d.v.Now
	d.promote()
}

// startHolders has the standbys with the new data start while their primary does.
func (u upgrader) startHolders() {
	d, op := u.d, u.d.s.Op
	if !d.s.Generation.Fresh || op.Epoch != d.s.Generation.Epoch+1 {
		return
	}
	for _, id := range op.Sync.Members {
		if r, ok := d.v.report(id, d.p); ok {
			d.follow(r, pgcluster.Report{Node: op.To, Lineage: d.s.Lineage})
		}
	}
}

// waitsForOpening reports whether id would have to be cloned while clients wait for the first
// primary of a generation, which can do without it.
func waitsForOpening(d *situation, id pgcluster.NodeID) bool {
	op := d.s.Op
	if !d.s.Generation.Fresh || d.s.generationFor(id).Made || d.v.Now-d.v.PhaseSince >= d.p.PromoteWait {
		return false
	}
	there := 0
	for _, holder := range d.s.Upgrade.Holders {
		if holder != op.To && d.s.mayJoin(holder) && d.v.silentFor(holder) < d.p.Silence {
			there++
		}
	}
	return there >= op.Sync.K
}

// opened notes that clients are let in again.
func (u upgrader) opened() {
	s, up := &u.d.s, u.d.s.Upgrade
	if up == nil || up.Closed.IsZero() {
		return
	}
	up.Paused, up.Closed = max(0, u.d.v.Wall.Sub(up.Closed)).Round(time.Millisecond), time.Time{}
	switch {
	case !s.Generation.Fresh:
	case s.Generation.Undoes:
		u.reach(StageUndone)
	default:
		u.reach(StageUpgraded)
	}
	s.Generation.Fresh = false
}

func (u upgrader) reach(stage UpgradeStage) {
	u.d.s.Upgrade.Stage, u.d.s.Upgrade.Since = stage, u.d.v.Wall.UTC()
}

// giveUp goes back to the data that count, which no step has changed.
func (u upgrader) giveUp(why string) {
	d, up := u.d, u.d.s.Upgrade
	what, stage := KindUndo, StageUpgraded
	if up.Stage == StageUpgrading {
		what, stage = KindUpgrade, StageGivenUp
		u.restoreLevel()
	}
	u.reach(stage)
	up.Reason = why
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: string(what) + " given up", Reason: why})
	if !d.s.converting() {
		return
	}
	d.orders, d.s.Op.Todo = nil, nil
	if why = fmt.Sprintf("the %s was given up: %s", what, why); d.s.Primary.Access == AccessOpen {
		d.abort(why)
		return
	}
	d.v.PhaseSince = d.v.Now
	d.recruitInstead(why, true)
}

const walLevel = "wal_level"

// setLevel changes that setting of the cluster; "" is the default.
func (u upgrader) setLevel(level string) {
	set := &u.d.s.Settings
	set.Postgres, set.Version = with(set.Postgres, map[string]string{walLevel: level}), u.d.newest()+1
	maps.DeleteFunc(set.Postgres, func(name, value string) bool { return name == walLevel && value == "" })
	if len(set.Postgres) == 0 {
		set.Postgres = nil
	}
}

func (u upgrader) restoreLevel() {
	if up := u.d.s.Upgrade; up.Level != nil {
		u.setLevel(*up.Level)
		up.Level = nil
	}
}
