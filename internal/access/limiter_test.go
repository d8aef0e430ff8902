package access

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"
)

var epoch = time.Date(2026, 11, 22, 3, 0, 0, 0, time.UTC)

// The test counts how many invalid tokens from one source pass the limiter. The limiter delays all others.
func TestLimiter(t *testing.T) {
	t.Parallel()
	l := newLimiter()
	attacker, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	count := func(from netip.Addr, at time.Duration, tries int) (n int) {
		for range tries {
			if l.recordFailure(from, epoch.Add(at)) == 0 {
				n++
			}
		}
		return n
	}
	for _, step := range []struct {
		from  netip.Addr
		at    time.Duration
		tries int
		want  int
	}{
		{attacker, 0, 100, failBurst},
		{other, 0, 3, 3},
		{attacker, 900 * time.Millisecond, 10, 0},
		{attacker, failPeriod, 10, 1},
		{attacker, 5 * failPeriod, 10, 4},
		{other, 5 * failPeriod, 100, failBurst},
		{attacker, time.Hour, 100, failBurst}, // An idle source saves up at most one burst.
		{attacker, time.Hour - time.Minute, 100, 0},
	} {
		if got := count(step.from, step.at, step.tries); got != step.want {
			t.Errorf("%d guesses from %s after %v: %d passed the limiter, want %d", step.tries, step.from, step.at, got, step.want)
		}
	}
	if got := l.recordFailure(attacker, epoch.Add(time.Hour)); got != failPeriod {
		t.Errorf("wait = %v, want %v", got, failPeriod)
	}
}

func TestLimiter_countsNetworksOfIPv6(t *testing.T) {
	t.Parallel()
	l := newLimiter()
	n := 0
	for i := range 100 {
		if l.recordFailure(netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i)), epoch) == 0 {
			n++
		}
	}
	if n != failBurst {
		t.Errorf("%d guesses from 100 addresses of one /64 network passed the limiter, want %d", n, failBurst)
	}
	if wait := l.recordFailure(netip.MustParseAddr("2001:db8:0:1::1"), epoch); wait > 0 {
		t.Errorf("another /64 network waits %v, want 0", wait)
	}
}

// An attacker with many addresses cannot make the limiter's memory grow without bound.
func TestLimiter_isBounded(t *testing.T) {
	t.Parallel()
	l := newLimiter()
	for range 3 * maxSources {
		var a [16]byte
		_, _ = rand.Read(a[:])
		l.recordFailure(netip.AddrFrom16(a), epoch)
	}
	if got := l.failed.Len(); got != maxSources {
		t.Errorf("%d sources are remembered, want %d", got, maxSources)
	}
}

func TestSourceOf(t *testing.T) {
	t.Parallel()
	if got := SourceOf(netip.Addr{}); got != (netip.Prefix{}) {
		t.Errorf("SourceOf(no address) = %v", got)
	}
}

// A digest equals itself, and differs from every digest in which one bit is flipped.
func TestConstantTimeEq(t *testing.T) {
	t.Parallel()
	const ones = ^uint64(0)
	words := []uint64{0, ones, 1, 1 << 63, 0x0123456789abcdef}
	n := uint64(len(words))
	for i := range n * n * n * n {
		d := digest{words[i%n], words[i/n%n], words[i/n/n%n], words[i/n/n/n]}
		if o := d; d.constantTimeEq(&o) != 1 {
			t.Fatalf("%x does not equal itself", d)
		}
		for bit := range 256 {
			o := d
			o[bit/64] ^= 1 << (bit % 64)
			if d.constantTimeEq(&o) != 0 || o.constantTimeEq(&d) != 0 {
				t.Fatalf("%x equals %x, although one bit differs", d, o)
			}
		}
	}
}

// The time to find a token must not reveal the token's position. The test compares the fastest of many attempts and allows a factor of
// 10. That is well above the noise, and well below the factor of 1,000 of a search that returns early.
func TestFind_comparesWithAll(t *testing.T) { //nolint:paralleltest // it measures time
	s := &tokenSet{entries: make([]Entry, MaxTokens), digests: make([]digest, MaxTokens)}
	for i := range s.entries {
		s.entries[i].Name = fmt.Sprint(i)
		s.digests[i] = digestOf(s.entries[i].Name)
	}
	last := fmt.Sprint(MaxTokens - 1)
	took := []time.Duration{time.Hour, time.Hour, time.Hour}
	for range 300 { // The cases alternate, so that other load affects them equally.
		for i, token := range []string{"0", last, "stranger"} {
			d := digestOf(token)
			start := time.Now()
			e, ok := s.find(d)
			took[i] = min(took[i], time.Since(start))
			if exists := i < 2; ok != exists || exists && e.Name != token {
				t.Fatalf("find(%q) = %q, %v", token, e.Name, ok)
			}
		}
	}
	t.Logf("first, last and no entry of %d: %v", MaxTokens, took)
	for _, d := range took {
		if d > 10*took[0] || took[0] > 10*d {
			t.Errorf("first, last and no entry took %v, want about the same", took)
		}
	}
}

// On a file system with coarse timestamps, an edit can leave the file's modification time and size unchanged.
func TestLoad_coarseClock(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	at := time.Now().Add(-time.Hour).Truncate(time.Second)
	write := func(name string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(name+" dba sha256:"+fmt.Sprintf("%064x", 1)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
	write("eva")
	tokens, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		write string
		now   time.Time
		want  string
	}{
		{"ada", at.Add(time.Hour), "eva"}, // The last read was long after the modification time, so load skips the file.
		{"", at, "eva"},
	} {
		if step.write != "" {
			write(step.write)
		}
		if _, err := tokens.load(step.now); err != nil {
			t.Fatal(err)
		}
		if got := tokens.cur.Load().entries[0].Name; got != step.want {
			t.Errorf("the loaded token is %s, want %s", got, step.want)
		}
	}
	tokens.readAt = at // The last read was in the same tick as the modification.
	if _, err := tokens.load(at.Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if got := tokens.cur.Load().entries[0].Name; got != "ada" {
		t.Errorf("the loaded token is %s, want ada, because the file may have changed after the last read", got)
	}
}
