package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/xpd-platform/xpd/report/months"
)

// folder has a file for each month, and one more for what came after the first had left the
// database: events-2026-04.csv.gz, events-2026-04-2.csv.gz.
type folder struct {
	path    string
	tallies map[string]months.Tally // of files that were read
	written map[string]months.Tally // by month: what was read back of new files, which have no name yet
}

func (f folder) name(month string, no int) string {
	if no == 1 {
		return filepath.Join(f.path, "events-"+month+".csv.gz")
	}
	return filepath.Join(f.path, "events-"+month+"-"+strconv.Itoa(no)+".csv.gz")
}

// unfinished is the name of a file that was not compared with the database yet.
func (f folder) unfinished(month string) string { return f.name(month, 1) + ".part" }

// of returns the files of a month, and the name for another one.
func (f folder) of(month string) (files []string, next string, err error) {
	for no := 1; ; no++ {
		next = f.name(month, no)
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

// with returns the file that has all events of a month in the database, or "". moved is what was
// removed before: where that was interrupted, the files have both together.
func (f folder) with(month months.Month, moved months.Tally) (string, error) {
	files, next, err := f.of(month.Month)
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
	return f.finish(month, files, next)
}

// finish gives a new file its name: that of one whose events it has, or the next one. No event that
// is only in a file is ever overwritten.
func (f folder) finish(month months.Month, files []string, next string) (string, error) {
	from := f.unfinished(month.Month)
	for _, file := range files {
		whole, err := includes(from, file)
		if err != nil {
			return "", err
		}
		if whole {
			next = file
			break
		}
	}
	if err := os.Rename(from, next); err != nil {
		return "", err
	}
	delete(f.written, month.Month)
	f.tallies[next] = month.Tally
	return next, syncFolder(f.path)
}

func syncFolder(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// includes reports whether all events of another file are in file.
func includes(file, other string) (bool, error) {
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

func (f folder) tally(file string) (months.Tally, error) {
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

func sizeOf(file string) (int64, error) {
	info, err := os.Stat(file)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// monthWriters are new files, by month.
type monthWriters struct {
	folder
	open map[string]*months.Writer
}

// write begins a new file for each month.
func (f folder) write(names []string) (monthWriters, error) {
	into := monthWriters{f, map[string]*months.Writer{}}
	if err := os.MkdirAll(f.path, 0o700); err != nil {
		return into, err
	}
	for _, name := range names {
		w, err := months.Create(f.unfinished(name))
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

// close ends the files and, if they are whole, reads them back.
func (w monthWriters) close(whole bool) error {
	var errs []error
	for _, file := range w.open {
		errs = append(errs, file.Close())
	}
	if err := errors.Join(errs...); err != nil || !whole {
		return err
	}
	for name := range w.open {
		path := w.unfinished(name)
		sum, err := w.tally(path)
		delete(w.tallies, path)
		if err != nil {
			return err
		}
		w.written[name] = sum
	}
	return nil
}
