package experiment

// Version is an experiment as one change left it.
type Version struct {
	Experiment

	Author       string
	Reason       string
	AcceptedBias bool     // somebody insisted on a change that was refused
	Changes      []Change // against the version before; none of the first
}

// Drawn counts the units that one version of a definition has enrolled in a run.
type Drawn struct {
	Run     int32 // its ID
	Version int64
	Units   int64
}

// Enrolled returns how many units the run of e had before version, AnyUnits if drawn is nil,
// which stands for too many to be counted.
func (e *Experiment) Enrolled(drawn []Drawn, version int64) int64 {
	if e.Run == nil {
		return 0
	}
	if drawn == nil {
		return AnyUnits
	}
	units := int64(0)
	for _, d := range drawn {
		if d.Run == e.Run.ID && d.Version < version {
			units += d.Units
		}
	}
	return units
}

// EarlierRuns returns an experiment as each run but its last one ended, given all its versions
// with the first one first. What was edited after a stop was meant for the next run, but for
// metrics: they can be added to a result at any time.
func EarlierRuns(versions []Version) []Experiment {
	var out []Experiment
	var ended *Experiment
	for i, v := range versions[:max(0, len(versions)-1)] {
		if v.Run == nil {
			continue
		}
		if ended == nil || ended.Run.StoppedAt.IsZero() {
			ended = new(v.Experiment)
		}
		next := versions[i+1].Run
		if next == nil || next.ID == v.Run.ID {
			continue
		}
		run := *ended.Run
		if run.Superseded = true; run.StoppedAt.IsZero() {
			run.StoppedAt = next.StartedAt
		}
		ended.Run, ended.State, ended.Metrics = &run, StateStopped, v.Metrics
		out, ended = append(out, *ended), nil
	}
	return out
}
