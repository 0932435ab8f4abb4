package agents

import (
	"bytes"
	"cmp"
	"strings"
	"testing"
)

// TestLineWriter_LoudProgram: the work for a program that prints 100 MB is that for one that prints little.
func TestLineWriter_LoudProgram(t *testing.T) {
	t.Parallel()
	const line, perWrite, writes = "a line of output\n", 4000, 1500
	logged, examined, last := 0, 0, ""
	w := &LineWriter{Line: func(string) { logged++ }, Dropped: func(l string) {
		examined, last = examined+1, l
		if l != strings.TrimSpace(line) && l != "the reason" {
			t.Errorf("%q is no line of the program", l)
		}
	}}
	block := bytes.Repeat([]byte(line), perWrite)
	for range writes {
		_, _ = w.Write(block)
	}
	_, _ = w.Write([]byte("the\x1breason"))
	dropped := w.Close()
	if logged != lineCount || dropped != perWrite*writes+1-lineCount || last != "the reason" {
		t.Errorf("%d lines were logged and %d dropped, and the last is %q", logged, dropped, last)
	}
	if examined > tailBytes/len(line)+1 {
		t.Errorf("%d dropped lines were examined", examined)
	}
}

func TestLineWriter_LongLines(t *testing.T) {
	t.Parallel()
	long, cut := strings.Repeat("x", 2*tailBytes), strings.Repeat("x", lineBytes)+" ..."
	var first, last string
	w := &LineWriter{Line: func(l string) { first = cmp.Or(first, l) }, Dropped: func(l string) { last = l }}
	for _, text := range []string{long[:5], long, "\n \n", strings.Repeat("y\n", lineCount-1), long} {
		_, _ = w.Write([]byte(text))
	}
	if dropped := w.Close(); dropped != 1 || first != cut || last != cut {
		t.Errorf("%d lines were dropped; the first has %d bytes, and the last %d", dropped, len(first), len(last))
	}
}
