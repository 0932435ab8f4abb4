package riccihost

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// errNoAnswer: the input ended, or the line was empty.
var errNoAnswer = errors.New("nothing was typed")

// Questions asks on standard input, one at a time. Safe for concurrent
// use.
type Questions struct {
	mu sync.Mutex
	in *bufio.Reader
}

// Ask prints what is wanted and returns the next line. A terminal does not show it.
func (q *Questions) Ask(ctx context.Context, env platform.Env, what string) (string, error) {
	return q.line(ctx, env, true, what+": ")
}

func (q *Questions) line(ctx context.Context, env platform.Env, secret bool, question string) (string, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	fmt.Fprint(env.Stderr, question)
	if f, ok := env.Stdin.(*os.File); ok && secret {
		if restore, ok := proc.HideInput(f); ok {
			defer func() { restore(); fmt.Fprintln(env.Stderr) }()
		}
	} else if !secret && !proc.IsTerminal(env.Stdin) {
		defer fmt.Fprintln(env.Stderr) // nobody presses Enter
	}
	if q.in == nil {
		q.in = bufio.NewReader(io.LimitReader(env.Stdin, 64<<10))
	}
	type answer struct {
		text string
		err  error
	}
	got := make(chan answer, 1)
	go func() { // ends with the process: nothing ends a read from a terminal
		text, err := q.in.ReadString('\n')
		got <- answer{text, err}
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case a := <-got:
		if text := strings.TrimRight(a.text, "\r\n"); text != "" {
			return text, nil
		}
		return "", errNoAnswer
	}
}
