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

// maxLogSize is the size at which the server log is rotated. Only one rotated log is kept.
const maxLogSize = 64 << 20

// logMode lets the group read logs.
const logMode = 0o640

func (p *Postmaster) openLog() (*os.File, error) {
	path := p.opts.Log
	if info, err := os.Stat(path); err == nil && info.Size() > maxLogSize {
		if err := p.owner().Rename(path, path+".1"); err != nil {
			return nil, err
		}
	}
	const flags = os.O_WRONLY | os.O_CREATE | os.O_APPEND | unix.O_NOFOLLOW
	f, err := p.owner().OpenFile(path, flags, logMode)
	if errors.Is(err, os.ErrPermission) && p.owner().Rename(path, path+".1") == nil { // The file belongs to root, for example after logrotate.
		return p.owner().OpenFile(path, flags, logMode)
	}
	return f, err
}

func (p *Postmaster) owner() userfs.Owner { return userfs.Owner{Credential: p.opts.Credential} }

// TrimLog rotates the log of a running server if the log exceeds maxLogSize. The server keeps appending to its open
// file, so TrimLog copies and truncates the file. Lines written between these two steps are lost. Rotation matters
// because a standby that is denied streaming causes ten log lines per second, on both servers.
func (p *Postmaster) TrimLog() error { return p.trimLog(maxLogSize) }

func (p *Postmaster) trimLog(limit int64) error {
	path := p.opts.Log
	info, err := os.Stat(path)
	if err != nil || info.Size() <= limit {
		return nil // The log is small or does not exist yet.
	}
	log, err := p.owner().OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return fmt.Errorf("rotate the PostgreSQL log: %w", err)
	}
	defer log.Close()
	// Truncate even if the copy fails. The disk is then probably full, and PostgreSQL needs the space more than anybody
	// needs the log.
	return errors.Join(p.copyLog(log, path+".1"), log.Truncate(0))
}

func (p *Postmaster) copyLog(log io.Reader, to string) error {
	if err := p.owner().Remove(to); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("remove old log: %w", err)
	}
	rotated, err := p.owner().OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, logMode)
	if err != nil {
		return fmt.Errorf("rotate the PostgreSQL log: %w", err)
	}
	_, err = io.Copy(rotated, log)
	if err = errors.Join(err, rotated.Close()); err != nil {
		return errors.Join(fmt.Errorf("rotate the PostgreSQL log: %w", err), p.owner().Remove(to))
	}
	return nil
}

// LogOffset is an offset in the server log.
type LogOffset struct {
	owner  userfs.Owner
	path   string
	offset int64
}

// MarkLog returns the current end of the log.
func (p *Postmaster) MarkLog() LogOffset {
	m := LogOffset{owner: p.owner(), path: p.opts.Log}
	if info, err := os.Stat(m.path); err == nil {
		m.offset = info.Size()
	}
	return m
}

// Contains reports whether the server has logged text after offset m. The log's language is fixed, so matching text is
// reliable.
func (m LogOffset) Contains(text string) bool { return bytes.Contains(m.read(), []byte(text)) }

// WordAfter returns the word that follows the last occurrence of text after offset m, or "".
func (m LogOffset) WordAfter(text string) string {
	logged := m.read()
	at := bytes.LastIndex(logged, []byte(text))
	if at < 0 {
		return ""
	}
	for word := range bytes.FieldsSeq(logged[at+len(text):]) {
		return string(word)
	}
	return ""
}

// hasShutdownRequest reports whether the postmaster with this PID has logged a shutdown request. Lines from other
// servers and from sessions are ignored.
func (m LogOffset) hasShutdownRequest(pid int) bool {
	from := fmt.Appendf(nil, "[%d] ", pid)
	for line := range bytes.Lines(m.read()) {
		if bytes.Contains(line, from) && bytes.HasSuffix(bytes.TrimSpace(line), []byte(" shutdown request")) {
			return true
		}
	}
	return false
}

// lastError returns the last FATAL or PANIC message after offset m. It ignores walreceivers and client backends, which
// log such messages when they lose their peer or the postmaster.
func (m LogOffset) lastError() string {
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

// read returns the log after offset m, limited to the last megabyte.
func (m LogOffset) read() []byte {
	const maxBytes = 1 << 20
	f, err := m.owner.Open(m.path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	if info.Size() < m.offset {
		m.offset = 0 // The log was rotated.
	}
	b, err := io.ReadAll(io.NewSectionReader(f, max(m.offset, info.Size()-maxBytes), maxBytes))
	if err != nil {
		return nil
	}
	return b
}
