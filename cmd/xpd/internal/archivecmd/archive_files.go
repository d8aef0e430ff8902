package archivecmd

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
//
// Files are compared with the database by their tallies. A tally is the count and the checksum of a set of events.
type archiveDir struct {
	path    string
	tallies map[string]months.Tally // cached tallies, by file path
	written map[string]months.Tally // tallies read back from new temporary files, by month
}

// filePath returns the path of a month's file with the given number. Numbers start at 1.
func (f archiveDir) filePath(month string, number int) string {
	if number == 1 {
		return filepath.Join(f.path, "events-"+month+".csv.gz")
	}
	return filepath.Join(f.path, "events-"+month+"-"+strconv.Itoa(number)+".csv.gz")
}

// tempPath returns the path of a month's file that has not yet been compared with the database.
func (f archiveDir) tempPath(month string) string { return f.filePath(month, 1) + ".part" }

// listFiles returns the existing files of a month, and the path for the next file.
func (f archiveDir) listFiles(month string) (files []string, next string, err error) {
	for number := 1; ; number++ {
		next = f.filePath(month, number)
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
// temporary file that matches. removed is the tally of the events that were removed earlier. After an interrupted
// removal, no single file matches the database. findComplete then returns the month's last file if the tallies of all files
// add up to the tally of the remaining and the removed events.
func (f archiveDir) findComplete(month months.Month, removed months.Tally) (string, error) {
	files, next, err := f.listFiles(month.Month)
	if err != nil {
		return "", err
	}
	var total months.Tally
	for _, file := range files {
		fileTally, err := f.readTally(file)
		if err != nil {
			return "", err
		}
		if fileTally == month.Tally {
			return file, nil
		}
		total = total.Plus(fileTally)
	}
	if removed.Events > 0 && total == month.Plus(removed) {
		return files[len(files)-1], nil
	}
	if f.written[month.Month] != month.Tally {
		return "", nil
	}
	return f.finalize(month, files, next)
}

// finalize gives a month's temporary file its permanent path, and returns that path. The file replaces one of the month's
// existing files only if it contains all events of that file, and otherwise gets the free path next. An event that
// exists only in a file is therefore never overwritten.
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

// containsAllEvents reports whether file contains every event of other. A copy that was imported again does not count, because
// it may lack values of the original.
func containsAllEvents(file, other string) (bool, error) {
	missing := map[string]struct{}{}
	err := months.Read(other, func(r months.Row) error {
		missing[r.ID()+r.ReceivedAt()] = struct{}{}
		return nil
	})
	if err != nil {
		return false, err
	}
	err = months.Read(file, func(r months.Row) error {
		delete(missing, r.ID()+r.ReceivedAt())
		return nil
	})
	return len(missing) == 0, err
}

// readTally returns the tally of a file's events, and caches the result.
func (f archiveDir) readTally(file string) (months.Tally, error) {
	if known, ok := f.tallies[file]; ok {
		return known, nil
	}
	var sum months.Tally
	err := months.Read(file, func(r months.Row) error {
		sum = sum.Plus(months.Of(r))
		return nil
	})
	if err != nil {
		return sum, fmt.Errorf("%w\nIf the file is corrupt, move it out of the archive directory", err)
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
	writers := monthWriters{f, map[string]*months.Writer{}}
	if err := os.MkdirAll(f.path, 0o700); err != nil {
		return writers, err
	}
	for _, name := range names {
		w, err := months.Create(f.tempPath(name))
		if err != nil {
			return writers, errors.Join(err, writers.close(false))
		}
		writers.open[name] = w
	}
	return writers, nil
}

// add validates an event and writes it to the file of its month.
func (w monthWriters) add(r months.Row) error {
	if err := r.Check(); err != nil {
		return fmt.Errorf("the server returned an invalid event: %w", err)
	}
	writer, ok := w.open[r.Month()]
	if !ok {
		return fmt.Errorf("the server returned an event from %s, although that month was not requested", r.Month())
	}
	return writer.Write(r)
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
		sum, err := w.readTally(path)
		delete(w.tallies, path)
		if err != nil {
			return err
		}
		w.written[name] = sum
	}
	return nil
}
