// Package fenceexec finds fence agents and runs them as processes, for fenced, fence_node and fence_check.
// Package method decides which agents run, and in which order.
package fenceexec

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// runningProgram is this program, even after its file was replaced.
const runningProgram = "/proc/self/exe"

// installedProgram returns the path that this program had at first. After an update, the next release is there.
var installedProgram = sync.OnceValue(func() string {
	file, _ := os.Executable() // Without it, fewer agents count as ours.
	return file
})

// Find returns the program of an agent. A path is taken as it is. A name is looked up in PATH, and then where
// distributions keep fence agents. An agent of this binary is the running program itself, if it has no file or only
// the distribution's Python program: that knows neither our arguments nor our proof of "off".
// The error wraps [os.ErrNotExist] if there is no such file.
func Find(env platform.Env, agent string) (file string, err error) {
	return search(env, agent, func(file string) string { return file })
}

// Installed reports whether [Find] would succeed on the machine that env.FS describes.
func Installed(env platform.Env, agent string) bool {
	_, err := search(env, agent, env.FS.Path)
	return err == nil
}

// IsBuiltin reports whether [Find] leads to one of our own agents. The name does not tell: distributions have a
// fence_zvmip too, and a site may have a script of that name.
func IsBuiltin(env platform.Env, agent string) bool {
	if !config.FenceAgentNamed(agent).Builtin {
		return false
	}
	file, err := Find(env, agent)
	if err != nil {
		return false
	}
	return sameFile(file, installedProgram()) || sameFile(file, runningProgram)
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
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
		// A folder that we may not search, or that is no folder, says nothing about the agent. Shells skip it too.
		if _, err := os.Lstat(file); err != nil {
			continue
		}
		err := checkExecutable(file)
		switch {
		case errors.Is(err, os.ErrNotExist):
			continue // It is a link to nowhere.
		case err != nil:
			why = err
		case config.FenceAgentNamed(agent).Builtin && isPython(file):
			continue
		default:
			return file, nil
		}
	}
	if config.FenceAgentNamed(agent).Builtin && errors.Is(why, os.ErrNotExist) {
		return runningProgram, nil
	}
	return "", why
}

// isPython reports whether the first line of a file names Python as its interpreter.
func isPython(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	line, _, _ := bufio.NewReader(f).ReadLine() // A file that cannot be read has no such line.
	return bytes.HasPrefix(line, []byte("#!")) && bytes.Contains(line, []byte("python"))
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
