package gate

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// elsewhere returns a new network for each number.
func elsewhere(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// checked makes n attempts at once, and returns how many may be checked.
func checked(g *Guesses, now time.Time, n int, attempt func(i int) Attempt) (count int) {
	for i := range n {
		if g.Begin(attempt(i), now) != nil {
			count++
		}
	}
	return count
}

func atAnn(i int) Attempt { return Attempt{Account: "ann", From: elsewhere(i)} }

func TestGuesses_Limits(t *testing.T) {
	t.Parallel()
	here := netip.MustParseAddr("192.0.2.1")
	spellings := []string{"ann", "ANN", " ann\t", "a nn", "ann@example.org", `EXAMPLE\Ann`, "example+ann", "ann\x00x",
		"ann\n", `x\ann@a/b`}
	for _, tc := range []struct {
		name           string
		attempt        func(i int) Attempt
		burst, perHour int
	}{
		{"many addresses", atAnn, 30, 4},
		{"many spellings",
			func(i int) Attempt { return Attempt{Account: spellings[i%len(spellings)], From: elsewhere(i)} }, 30, 4},
		{"letters that LDAP drops", func(i int) Attempt {
			return Attempt{Account: "ann" + string(rune(0xfe00+i%16)), From: elsewhere(i)}
		}, 30, 4},
		{"many accounts", func(i int) Attempt { return Attempt{Account: fmt.Sprint(i), From: here} }, 5, 180},
		{"an IPv6 host", func(i int) Attempt {
			return Attempt{Account: fmt.Sprint(i), From: Address(fmt.Sprintf("[2001:db8::%x]:1", i))}
		}, 5, 180},
		{"a stolen cookie", func(i int) Attempt { return Attempt{"ann", elsewhere(i), "stolen", ""} }, 40, 8},
		{"many cookies",
			func(i int) Attempt { return Attempt{"ann", elsewhere(i), fmt.Sprint(i), fmt.Sprint(i%2 == 0)} }, 90, 12},
	} {
		var g Guesses
		burst, perHour := checked(&g, epoch, 200, tc.attempt), 0
		for at := 10 * time.Second; at <= time.Hour; at += 10 * time.Second {
			perHour += checked(&g, epoch.Add(at), 10, tc.attempt)
		}
		if burst != tc.burst || perHour != tc.perHour {
			t.Errorf("%s: %d at once and %d in an hour, want %d and %d", tc.name, burst, perHour, tc.burst, tc.perHour)
		}
		if again := checked(&g, epoch.Add(1000*time.Hour), 200, tc.attempt); again != tc.burst {
			t.Errorf("%s: %d at once after a long pause", tc.name, again)
		}
	}
}

// TestGuesses_NothingFlushesThem tries invented names and addresses, and logins of the real user.
func TestGuesses_NothingFlushesThem(t *testing.T) {
	t.Parallel()
	var g Guesses
	checked(&g, epoch, AccountBurst-1, atAnn)
	for i := range 100 {
		right := g.Begin(atAnn(1000+i), epoch)
		right.Refund()
		right.Refund()
	}
	if n := checked(&g, epoch, 100, atAnn); n != 1 {
		t.Errorf("%d guesses after right passwords, want 1", n)
	}
	checked(&g, epoch, 100_000, func(i int) Attempt { return Attempt{Account: fmt.Sprint(i), From: elsewhere(i)} })
	if n := checked(&g, epoch.Add(time.Minute), 100, atAnn); n != 0 {
		t.Errorf("%d guesses after invented names", n)
	}
}

func TestGuesses_KnownClientsAreNotLockedOut(t *testing.T) {
	t.Parallel()
	var g Guesses
	for i := range 200 {
		for _, a := range []Attempt{atAnn(0), atAnn(i), {"ann", elsewhere(0), "stolen", "new"},
			{"ann", elsewhere(0), fmt.Sprint(i), "old"}} {
			g.Begin(a, epoch)
		}
	}
	if guess := g.Begin(Attempt{"ann", elsewhere(0), "her browser", "new"}, epoch); guess == nil || !guess.Known {
		t.Errorf("her browser gets %+v", guess)
	}
	if guess := g.Begin(Attempt{Account: "bob", From: elsewhere(500)}, epoch); guess == nil || guess.Known {
		t.Errorf("another account gets %+v", guess)
	}
}

// TestGuesses_Relay shows that one user of luci cannot use up luci's budget at ricci.
func TestGuesses_Relay(t *testing.T) {
	t.Parallel()
	var luci, ricci Guesses
	passed := 0
	for at := time.Duration(0); at <= 24*time.Hour; at += time.Minute {
		if luci.Relay("eve", "n1", epoch.Add(at)) == nil {
			continue
		}
		passed++
		if !ricci.Begin(Attempt{Client: "luci"}, epoch.Add(at)).Known {
			t.Fatalf("luci is a stranger after %v", at)
		}
	}
	end := epoch.Add(24 * time.Hour)
	if passed != 5+48 || luci.Relay("ann", "n1", end) == nil || luci.Relay("eve", "n2", end) == nil {
		t.Errorf("%d guesses were passed on in a day, or others were held back", passed)
	}
}
