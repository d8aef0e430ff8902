package postmaster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// maxLog is the size at which the server's log is set aside. There are two at most.
const maxLog = 64 << 20

// logMode lets the group read logs.
const logMode = 0o640

func (p *Postmaster) openLog() (*os.File, error) {
	path := p.at.Log
	if info, err := os.Stat(path); err == nil && info.Size() > maxLog {
		if err := p.owner().Rename(path, path+".1"); err != nil {
			return nil, err
		}
	}
	const flags = os.O_WRONLY | os.O_CREATE | os.O_APPEND | unix.O_NOFOLLOW
	f, err := p.owner().OpenFile(path, flags, logMode)
	if errors.Is(err, os.ErrPermission) && p.owner().Rename(path, path+".1") == nil { // root has made it, as logrotate may
		return p.owner().OpenFile(path, flags, logMode)
	}
	return f, err
}

func (p *Postmaster) owner() userfs.Owner { return userfs.Owner{Credential: p.at.Credential} }

// TrimLog sets the log of a running server aside once it has grown long. The
// server goes on with the file that it has, at its end, so that is copied and emptied;
// what is written in between is lost. A standby that may not stream writes ten lines a
// second, on both sides, for as long as that takes.
func (p *Postmaster) TrimLog() error { return p.trimLog(maxLog) }

func (p *Postmaster) trimLog(most int64) error {
	path := p.at.Log
	info, err := os.Stat(path)
	if err != nil || info.Size() <= most {
		return nil // or there is none yet
	}
	log, err := p.owner().OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return fmt.Errorf("set log aside: %w", err)
	}
	defer log.Close()
	// If it cannot be kept, the disk is full, most likely. PostgreSQL needs the room more
	// than anybody the log.
	return errors.Join(p.copyLog(log, path+".1"), log.Truncate(0))
}

func (p *Postmaster) copyLog(log io.Reader, to string) error {
	if err := p.owner().Remove(to); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("remove old log: %w", err)
	}
	aside, err := p.owner().OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, logMode)
	if err != nil {
		return fmt.Errorf("set log aside: %w", err)
	}
	_, err = io.Copy(aside, log)
	if err = errors.Join(err, aside.Close()); err != nil {
		return errors.Join(fmt.Errorf("set log aside: %w", err), p.owner().Remove(to))
	}
	return nil
}

// Mark is a place in the server's log.
type Mark struct {
	owner userfs.Owner
	path  string
	at    int64
}

// MarkLog returns the end of the log as it is now.
func (p *Postmaster) MarkLog() Mark {
	m := Mark{owner: p.owner(), path: p.at.Log}
	if info, err := os.Stat(m.path); err == nil {
		m.at = info.Size()
	}
	return m
}

// Says reports whether the server has logged text since the mark. The language of
// the log is fixed.
func (m Mark) Says(text string) bool { return bytes.Contains(m.read(), []byte(text)) }

// toldToEnd reports whether the server with this process id has logged that it was told to
// shut down. A line of another one does not count, nor what a session has logged.
func (m Mark) toldToEnd(pid int) bool {
	from := fmt.Appendf(nil, "[%d] ", pid)
	for line := range bytes.Lines(m.read()) {
		if bytes.Contains(line, from) && bytes.HasSuffix(bytes.TrimSpace(line), []byte(" shutdown request")) {
			return true
		}
	}
	return false
}

// lastError returns the last line since the mark that says why a server died. What
// its children say when they lose their peer or their parent does not.
func (m Mark) lastError() string {
	last := ""
	for line := range bytes.Lines(m.read()) {
		i := max(bytes.Index(line, []byte("FATAL:  ")), bytes.Index(line, []byte("PANIC:  ")))
		child := bytes.Contains(line, []byte("] walreceiver ")) || bytes.Contains(line, []byte("] client backend "))
		if i >= 0 && !child {
			last = string(bytes.TrimSpace(line[i:]))
		}
	}
	return last
}

// read returns what was logged since the mark, of a long log the newest part.
func (m Mark) read() []byte {
	const most = 1 << 20
	f, err := m.owner.Open(m.path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	if info.Size() < m.at {
		m.at = 0 // a new file
	}
	b, err := io.ReadAll(io.NewSectionReader(f, max(m.at, info.Size()-most), most))
	if err != nil {
		return nil
	}
	return b
}
