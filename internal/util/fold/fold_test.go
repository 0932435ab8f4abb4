package fold

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestFolder floods a log for a day. Nothing is lost from the count, and the log stays small.
func TestFolder(t *testing.T) {
	t.Parallel()
	const burst, keys, seconds, perDay = 5, 3, 24 * 3600, 24
	for name, c := range map[string]struct {
		key  func(i int) string
		most int
	}{
		"one key":             {func(int) string { return "a" }, burst + perDay + 1},
		"a new key each time": {func(i int) string { return fmt.Sprint(i) }, (keys + 1) * (burst + perDay + 1)},
	} {
		f, now := Folder[int]{Burst: burst, Every: time.Hour, Keys: keys}, time.Unix(1e9, 0)
		written, counted := 0, 0
		write := func(all []Held[int]) {
			for _, h := range all {
				written, counted = written+1, counted+h.N
			}
		}
		for i := range seconds / 10 {
			now = now.Add(10 * time.Second)
			if f.Pass(c.key(i), i, now) {
				write([]Held[int]{{1, i}})
			}
			due, _ := f.Due(now)
			write(due)
		}
		write(f.Flush())
		if written < perDay || written > c.most || counted != seconds/10 || len(f.by) > keys+1 {
			t.Errorf("%s: %d lines count %d entries, with %d keys in memory", name, written, counted, len(f.by))
		}
	}
}

func TestFolder_ForgetsIdleKeys(t *testing.T) {
	t.Parallel()
	const busy = 10 // Each key has its allowance back when so many others have come.
	for name, keys := range map[string]int{"no bound": 0, "a bound that the busy keys stay below": busy + 1} {
		f, now := Folder[int]{Burst: 1, Every: busy * time.Second, Keys: keys}, time.Unix(1e9, 0)
		for i := range 1000 {
			passes := f.Pass(fmt.Sprint(i), i, now.Add(time.Duration(i)*time.Second))
			if !passes || len(f.by) > 2*busy {
				t.Fatalf("%s: entry %d passes: %t, with %d keys in memory", name, i, passes, len(f.by))
			}
		}
	}
}

func TestFolder_KeepsKeysApart(t *testing.T) {
	t.Parallel()
	f, now := Folder[string]{Burst: 1, Every: time.Minute}, time.Unix(1e9, 0)
	for _, c := range []struct {
		key, entry string
		passes     bool
	}{{"a", "1", true}, {"a", "2", false}, {"a", "3", false}, {"b", "4", true}} {
		if got := f.Pass(c.key, c.entry, now); got != c.passes {
			t.Errorf("entry %s passes: %t, want %t", c.entry, got, c.passes)
		}
	}
	for _, c := range []struct {
		after time.Duration
		due   []Held[string]
		more  bool
	}{
		{after: 0, more: true},
		{after: time.Minute, due: []Held[string]{{N: 2, Last: "3"}}},
		{after: 2 * time.Minute},
	} {
		if due, more := f.Due(now.Add(c.after)); !slices.Equal(due, c.due) || more != c.more {
			t.Errorf("after %v: %v and more %t, want %v and %t", c.after, due, more, c.due, c.more)
		}
	}
}

func TestShort(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a\nb\x1b\u202e": "a b??", "123456": "123456", "12345ä": "12345...", "\xff": "\ufffd",
	} {
		if got := Short(text, 6); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
