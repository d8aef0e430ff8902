package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/xpd-platform/xpd/report/months"
)

// archiveDir is the directory of the event archive. It has one file per month, and additional numbered files for events
// that arrived after the month was archived: events-2026-04.csv.gz, events-2026-04-2.csv.gz.
type archiveDir struct {
	path    string
	tallies map[string]months.Tally // cached tallies, by file path
	written map[string]months.Tally // tallies read back from new temporary files, by month
}

func (f archiveDir) filePath(month string, no int) string {
	if no == 1 {
		return filepath.Join(f.path, "events-"+month+".csv.gz")
	}
	return filepath.Join(f.path, "events-"+month+"-"+strconv.Itoa(no)+".csv.gz")
}

// tempPath returns the path of a month's file that has not yet been compared with the database.
func (f archiveDir) tempPath(month string) string { return f.filePath(month, 1) + ".part" }

// listFiles returns the existing files of a month, and the path for the next file.
func (f archiveDir) listFiles(month string) (files []string, next string, err error) {
	for no := 1; ; no++ {
		next = f.filePath(month, no)
		_, err := os.Stat(next)
		if errors.Is(err, os.ErrNotExist) {
			return files, next, nil
		}
		if err != nil {
			return nil, "", err
		}
		files = append(files, next)
	}
}

// findComplete returns the file that holds all events that the database has for a month, or "". It finalizes a new
// temporary file that matches. moved is the tally of the events that were removed earlier. After an interrupted
// removal, the files together hold both the remaining and the removed events.
func (f archiveDir) findComplete(month months.Month, moved months.Tally) (string, error) {
	files, next, err := f.listFiles(month.Month)
	if err != nil {
		return "", err
	}
	var all months.Tally
	for _, file := range files {
		one, err := f.tally(file)
		if err != nil {
			return "", err
		}
		if one == month.Tally {
			return file, nil
		}
		all = all.Plus(one)
	}
	if moved.Events > 0 && all == month.Plus(moved) {
		return files[len(files)-1], nil
	}
	if f.written[month.Month] != month.Tally {
		return "", nil
	}
	return f.finalize(month, files, next)
}

// finalize gives a month's temporary file its permanent name. The file replaces an existing file only if it contains
// all events of that file, and otherwise gets the next free name. An event that exists only in a file is therefore
// never overwritten.
func (f archiveDir) finalize(month months.Month, files []string, next string) (string, error) {
	from := f.tempPath(month.Month)
	for _, file := range files {
		superset, err := containsAllEvents(from, file)
		if err != nil {
			return "", err
		}
		if superset {
			next = file
			break
		}
	}
	if err := os.Rename(from, next); err != nil {
		return "", err
	}
	delete(f.written, month.Month)
	f.tallies[next] = month.Tally
	return next, syncDir(f.path)
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// containsAllEvents reports whether file contains every event of other.
func containsAllEvents(file, other string) (bool, error) {
	missing := map[string]struct{}{}
	err := months.Read(other, func(r months.Row) error {
		missing[r.ID()] = struct{}{}
		return nil
	})
	if err != nil {
		return false, err
	}
	err = months.Read(file, func(r months.Row) error {
		delete(missing, r.ID())
		return nil
	})
	return len(missing) == 0, err
}

func (f archiveDir) tally(file string) (months.Tally, error) {
	if known, ok := f.tallies[file]; ok {
		return known, nil
	}
	var sum months.Tally
	err := months.Read(file, func(r months.Row) error {
		sum = sum.Plus(months.Of(r))
		return nil
	})
	if err != nil {
		return sum, fmt.Errorf("%w\nif the file is broken, move it away", err)
	}
	f.tallies[file] = sum
	return sum, nil
}

func fileSize(file string) (int64, error) {
	info, err := os.Stat(file)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// monthWriters holds the open temporary files, by month.
type monthWriters struct {
	archiveDir
	open map[string]*months.Writer
}

// createWriters creates a temporary file for each named month.
func (f archiveDir) createWriters(names []string) (monthWriters, error) {
	into := monthWriters{f, map[string]*months.Writer{}}
	if err := os.MkdirAll(f.path, 0o700); err != nil {
		return into, err
	}
	for _, name := range names {
		w, err := months.Create(f.tempPath(name))
		if err != nil {
			return into, errors.Join(err, into.close(false))
		}
		into.open[name] = w
	}
	return into, nil
}

func (w monthWriters) add(r months.Row) error {
	if err := r.Check(); err != nil {
		return fmt.Errorf("the service sent an event that %w", err)
	}
	into, ok := w.open[r.Month()]
	if !ok {
		return fmt.Errorf("the service sent an event of %s, which nobody asked for", r.Month())
	}
	return into.Write(r)
}

// close closes the files. If complete is set, it also reads them back and records their tallies.
func (w monthWriters) close(complete bool) error {
	var errs []error
	for _, file := range w.open {
		errs = append(errs, file.Close())
	}
	if err := errors.Join(errs...); err != nil || !complete {
		return err
	}
	for name := range w.open {
		path := w.tempPath(name)
		sum, err := w.tally(path)
		delete(w.tallies, path)
		if err != nil {
			return err
		}
		w.written[name] = sum
	}
	return nil
}
