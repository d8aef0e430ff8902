package raftstore

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// raftLogger returns an hclog.Logger for Raft that writes to l.
func raftLogger(l *slog.Logger) hclog.Logger {
	out := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Output: io.Discard})
	out.RegisterSink(&slogSink{l: l, last: map[string]time.Time{}})
	return out
}

// repeatAfter is the minimum time between identical log lines about the same peer. Raft reports an unreachable peer
// twice a second.
const repeatAfter = time.Minute

type slogSink struct {
	l *slog.Logger

	mu   sync.Mutex
	last map[string]time.Time // Keyed by message and peer, of which there are few.
}

// Accept implements hclog.SinkAdapter. hclog and slog share the key, value form.
func (s *slogSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	if level >= hclog.Warn && s.isRepeated(msg+peerOf(args)) {
		return
	}
	args = append(slices.Clip(args), "said", msg, "raft_part", name)
	s.l.Log(context.Background(), slogLevel(level), "raft", args...)
}

// isRepeated reports whether a line with this key was logged within repeatAfter. Otherwise it records the current time.
func (s *slogSink) isRepeated(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if last, ok := s.last[key]; ok && now.Sub(last) < repeatAfter {
		return true
	}
	s.last[key] = now
	return false
}

// peerOf returns the peer that a line is about, or "".
func peerOf(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "target" {
			return fmt.Sprint(args[i+1])
		}
	}
	return ""
}

// slogLevel maps Raft's log levels one level down. Raft handles its own errors, such as an unresponsive peer, and its
// progress messages are only details here.
func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelWarn
	case hclog.Warn:
		return slog.LevelInfo
	case hclog.NoLevel, hclog.Trace, hclog.Debug, hclog.Info, hclog.Off:
	}
	return slog.LevelDebug
}
