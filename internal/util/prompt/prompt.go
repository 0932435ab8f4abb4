// Package prompt asks the person who runs a command, or reads the answers of a script from standard input.
package prompt

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// ErrNoAnswer means that the input has ended, or that the line was empty.
var ErrNoAnswer = errors.New("nothing was typed")

// Prompter asks one question at a time. Its zero value is ready, and it is safe for concurrent use. It reads ahead, so
// it must be the only reader of standard input.
//
// A question that its context interrupts leaves a read behind, which would take the next line. So that context should
// be one whose end also ends the command.
type Prompter struct {
	mu sync.Mutex
	// in reads the standard input of the first question's Env.
	in func() *bufio.Reader
}

// Secret prints what is wanted and returns the next line. A terminal does not show what is typed. A line from a file
// or a pipe loses the blanks at its end, like that of any password file.
func (p *Prompter) Secret(ctx context.Context, env platform.Env, what string) (string, error) {
	text, err := p.Verbatim(ctx, env, what)
	if err != nil || proc.IsTerminal(env.Stdin) {
		return text, err
	}
	text = platform.FirstLine([]byte(text))
	if text == "" {
		return "", ErrNoAnswer
	}
	return text, nil
}

// Verbatim is Secret, but keeps all blanks.
func (p *Prompter) Verbatim(ctx context.Context, env platform.Env, what string) (string, error) {
	return p.line(ctx, env, true, what+": ")
}

// Line prints a question and returns the next line.
func (p *Prompter) Line(ctx context.Context, env platform.Env, question string) (string, error) {
	return p.line(ctx, env, false, question)
}

// line prints the question and reads the answer. If secret is true, a terminal does not show what is typed.
func (p *Prompter) line(ctx context.Context, env platform.Env, secret bool, question string) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprint(env.Stderr, question)
	if f, ok := env.Stdin.(*os.File); ok && secret {
		if restore, ok := proc.HideInput(f); ok {
			defer func() { restore(); fmt.Fprintln(env.Stderr) }()
		}
	} else if !secret && !proc.IsTerminal(env.Stdin) {
		defer fmt.Fprintln(env.Stderr) // No terminal echoes an Enter, so end the line of the question here.
	}
	if p.in == nil {
		p.in = sync.OnceValue(func() *bufio.Reader {
			return bufio.NewReader(platform.TextReader(sizelimit.Typed.Reader(env.Stdin)))
		})
	}
	got, tooLarge := make(chan string, 1), make(chan error, 1)
	go func() { // A read from a terminal cannot be interrupted, so this goroutine may outlive ctx.
		text, err := p.in().ReadString('\n')
		if errors.Is(err, sizelimit.ErrExceeded) {
			tooLarge <- fmt.Errorf("standard input is %w", err)
			return
		}
		// Any other error counts as the end of the input. A last line needs no newline.
		got <- text
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case err := <-tooLarge:
		return "", err
	case typed := <-got:
		if text := strings.TrimRight(typed, "\r\n"); text != "" {
			return text, nil
		}
		return "", ErrNoAnswer
	}
}
