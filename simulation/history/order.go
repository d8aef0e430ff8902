package history

import (
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// InOrder checks two properties of acknowledged commits. First, only one node acknowledged commits on each timeline.
// Second, a commit that began after another commit had finished has a higher LSN and no lower timeline.
//
// An epoch that starts with a promotion has its own timeline. An epoch that starts with a restart keeps the node and
// the timeline of the previous epoch. The first property therefore means that each epoch has only one node that
// acknowledges commits, and the second that the order of LSNs matches the order of epochs.
func InOrder(acks []Ack) error {
	var errs []error
	sources := map[pgcluster.Timeline]Ack{}
	for _, a := range acks {
		first, known := sources[a.Timeline]
		if !known {
			sources[a.Timeline] = a
		} else if first.Node != a.Node {
			errs = append(errs, fmt.Errorf("both %s and %s acknowledged commits on timeline %d", first.Node, a.Node, a.Timeline))
			break
		}
	}
	began, ended := slices.Clone(acks), slices.Clone(acks)
	slices.SortFunc(began, func(a, b Ack) int { return a.Began.Compare(b.Began) })
	slices.SortFunc(ended, func(a, b Ack) int { return a.Ended.Compare(b.Ended) })
	var highest, latest Ack // the finished commits with the highest LSN and the highest timeline
	for _, a := range began {
		for len(ended) > 0 && ended[0].Ended.Before(a.Began) {
			if ended[0].LSN > highest.LSN {
				highest = ended[0]
			}
			if ended[0].Timeline > latest.Timeline {
				latest = ended[0]
			}
			ended = ended[1:]
		}
		if a.LSN <= highest.LSN {
			errs = append(errs, fmt.Errorf("%s acknowledged %d:%v, although %s had acknowledged %d:%v before that commit began",
				a.Node, a.Timeline, a.LSN, highest.Node, highest.Timeline, highest.LSN))
			break
		}
		if a.Timeline < latest.Timeline {
			errs = append(errs, fmt.Errorf("%s acknowledged a commit on timeline %d, although %s had already acknowledged a commit on timeline %d",
				a.Node, a.Timeline, latest.Node, latest.Timeline))
			break
		}
	}
	return errors.Join(errs...)
}
