//go:build linux

package ondemand

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// ackPause is the time between two looks for the pipe: fence_ack_manual(8).
const ackPause = time.Second

// Acknowledge tells fenced that a person has switched a node off. It waits until fenced opens its override pipe,
// which it does after a failed attempt. Only ctx ends that wait, because a person is watching it.
func Acknowledge(ctx context.Context, env platform.Env, pipe, node string) error {
	for range platform.Poll(ctx, env.Clock, ackPause, platform.NoLimit) {
		done, err := writeAck(env, pipe, node)
		if done || err != nil {
			return err
		}
	}
	return fmt.Errorf("interrupted: fenced did not ask for %s, and was told nothing", node)
}

// writeAck writes the node's name to the pipe, if fenced reads from it.
func writeAck(env platform.Env, pipe, node string) (done bool, err error) {
	info, err := env.FS.Lstat(pipe)
	switch {
	case os.IsNotExist(err):
		return false, nil
	case err != nil:
		return false, err
	case info.Mode().Type() != fs.ModeNamedPipe:
		return false, fmt.Errorf("%s is not a pipe", pipe)
	}
	f, err := env.FS.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	switch {
	case os.IsNotExist(err), errors.Is(err, syscall.ENXIO): // ENXIO: nobody reads
		return false, nil // It is gone, or was left behind.
	case err != nil:
		return false, err
	}
	defer f.Close()
	_, err = io.WriteString(f, node+"\n")
	return err == nil, err
}
