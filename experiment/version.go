package experiment

// Version is one version of an experiment, with its audit data.
type Version struct {
	Experiment

	Author       string
	Reason       string
	AcceptedBias bool     // the author overrode a *BiasError
	Changes      []Change // differences from the previous version; empty for the first version

	// FlagKillSwitches has the periods that began during this version, in which a flag's kill switch switched the experiment off.
	FlagKillSwitches []KillSwitchPeriod
}

// Drawn counts the units that one version of a definition has enrolled in a run.
type Drawn struct {
	Run     int32 // the run's ID
	Version int64
	Units   int64
}

// Enrolled returns how many units the run of e enrolled before the given version, by summing counts. A nil counts means that
// there were too many units to count. The result is then AnyUnits, which stands for an unknown, positive number.
func (e *Experiment) Enrolled(counts []Drawn, version int64) int64 {
	if e.Run == nil {
		return 0
	}
	if counts == nil {
		return AnyUnits
	}
	units := int64(0)
	for _, d := range counts {
		if d.Run == e.Run.ID && d.Version < version {
			units += d.Units
		}
	}
	return units
}

// EarlierRuns returns the experiment as it was at the end of each run except the last, given all its versions, oldest
// first. Edits after a stop belong to the next run. Metrics are the exception, because they can be added to a result at
// any time.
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
