package report

import (
	"github.com/xpd-platform/xpd/report/internal/archive"
	"github.com/xpd-platform/xpd/report/internal/kept"
)

type (
	// Writer runs work that writes, again if its answer was lost.
	Writer = kept.Writer
	// Keeper keeps up the sums of runs whose reports would take too long.
	Keeper = kept.Keeper
	// Archive moves events out of the database by month, and back.
	Archive = archive.Archive
)
