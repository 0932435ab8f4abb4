// Package runner finds fence agents and runs them as processes, for fenced, fence_node and fence_check.
// Package method decides which agents run, and in which order.
package runner

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/platform"
)

// Find returns the program of an agent. A path is taken as it is. A name is looked up in PATH, and then where
// distributions keep fence agents. An agent of this binary that has no file is the running program itself.
// The error wraps [os.ErrNotExist] if there is no such file.
func Find(env platform.Env, agent string) (file string, err error) {
	return search(env, agent, func(file string) string { return file })
}

// Installed reports whether [Find] would succeed on the machine that env.FS describes.
func Installed(env platform.Env, agent string) bool {
	_, err := search(env, agent, env.FS.Path)
	return err == nil
}

// search is Find. realPath says where a path of cluster.conf or of PATH is.
func search(env platform.Env, agent string, realPath func(string) string) (string, error) {
	if strings.Contains(agent, "/") {
		return realPath(agent), checkExecutable(realPath(agent))
	}
	var dirs []string
	for _, dir := range filepath.SplitList(env.Getenv("PATH")) {
		if dir != "" { // An empty entry would be the working directory.
			dirs = append(dirs, realPath(dir))
		}
	}
	why := fmt.Errorf("%w in PATH and /usr/sbin", os.ErrNotExist)
	for _, dir := range append(dirs, env.FS.Path("/usr/sbin"), env.FS.Path("/sbin")) {
		file := filepath.Join(dir, agent)
		err := checkExecutable(file)
		if err == nil {
			return file, nil
		}
		if !errors.Is(err, os.ErrNotExist) {
			why = err
		}
	}
	if method.Builtin(agent) && errors.Is(why, os.ErrNotExist) {
		return "/proc/self/exe", nil
	}
	return "", why
}

func checkExecutable(file string) error {
	info, err := os.Stat(file)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return &os.PathError{Op: "run", Path: file, Err: syscall.EISDIR}
	case info.Mode()&0o111 == 0:
		return &os.PathError{Op: "run", Path: file, Err: os.ErrPermission}
	}
	return nil
}
