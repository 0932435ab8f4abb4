// This file deals with the programs that call Pacemaker by themselves: the fence handlers of DLM and DRBD. Without
// Pacemaker, they would wait forever after the failure of a node.
//
// The administrator has to replace DRBD's handler. For DLM, the adoption installs a relay: a script with the name of
// Pacemaker's fence command, which comes earlier in the PATH of dlm_controld and asks fenced.

package adopt

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/haobox/node/sharedstorage"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/platform"
)

// checkHandlers returns why DLM or DRBD would wait forever for Pacemaker after the failure of a node, or nil.
func checkHandlers(files platform.FS) error {
	if err := checkDRBD(files); err != nil {
		return err
	}
	return checkDLM(files, ondemand.DLMProcess(files))
}

// hasSetting reports whether a file has one of some texts outside its comments. A missing file sets nothing.
func hasSetting(files platform.FS, name string, texts ...string) (bool, error) {
	content, err := files.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("look for Pacemaker's fence handlers: %w", err)
	}
	return slices.ContainsFunc(texts, func(text string) bool {
		return regexp.MustCompile(`(?m)^[^#\n]*` + regexp.QuoteMeta(text)).Match(content)
	}), nil
}

func checkDRBD(files platform.FS) error {
	const folder = "/etc/drbd.d"
	names := []string{"/etc/drbd.conf"}
	entries, err := files.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // Without DRBD there is no such folder.
		return fmt.Errorf("look for Pacemaker's fence handlers: %w", err)
	}
	for _, e := range entries {
		if ext := path.Ext(e.Name()); ext == ".res" || ext == ".conf" {
			names = append(names, path.Join(folder, e.Name()))
		}
	}
	for _, name := range names {
		needsPacemaker, err := hasSetting(files, name, "crm-fence-peer", "stonith_admin-fence-peer")
		if err != nil {
			return err
		}
		if needsPacemaker {
			return fmt.Errorf("the fence-peer handler in %s needs Pacemaker: replace it on all nodes, "+
				`and run "drbdadm adjust all"; see /usr/share/doc/haobox/guides/recipes.md`, name)
		}
	}
	return nil
}

// checkDLM returns an error unless the dlm_controld with this process ID will find sharedstorage.DLMRelay. 0 means
// that none runs. The daemon looks for its fence agent each time it needs it.
func checkDLM(files platform.FS, pid int) error {
	const steps = `; then restart DLM node by node, with "crm_standby -v on" and "crm_standby -D"`
	byPath, err := hasSetting(files, sharedstorage.DLMConf, "/"+ocf.DLMFenceCommand)
	if err != nil {
		return err
	}
	if byPath {
		return fmt.Errorf("%s names Pacemaker's %s by its path: remove that line on all nodes%s",
			sharedstorage.DLMConf, ocf.DLMFenceCommand, steps)
	}
	if pid == 0 {
		return nil
	}
	if old, err := files.ReadFile(sharedstorage.DLMRelay); err == nil && !sharedstorage.IsDLMRelay(old) {
		return fmt.Errorf("%s does not belong to haobox, and DLM needs that path: move the file",
			sharedstorage.DLMRelay)
	}
	environ, err := files.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		return fmt.Errorf("read the PATH of dlm_controld: %w", err)
	}
	// Each variable ends with a NUL byte. With one more in front, the first variable is found like the others.
	_, search, _ := strings.Cut("\x00"+string(environ), "\x00PATH=")
	search, _, _ = strings.Cut(search, "\x00")
	folders, ours := strings.Split(search, ":"), path.Dir(sharedstorage.DLMRelay)
	// The folder of the relay must come before any folder that has Pacemaker's command. The relay need not exist yet.
	first := slices.IndexFunc(folders, func(folder string) bool {
		_, err := files.Stat(path.Join(folder, ocf.DLMFenceCommand))
		return folder == ours || err == nil
	})
	if first < 0 || folders[first] != ours {
		return fmt.Errorf("dlm_controld would not find %s: begin the PATH of %s with %s, and restart Pacemaker "+
			"node by node", sharedstorage.DLMRelay, pacemakerUnit, ours)
	}
	return nil
}

// relayDLM lets a dlm_controld that Pacemaker has started ask fenced from now on.
func (r *run) relayDLM() error {
	if ondemand.DLMProcess(r.Env.FS) == 0 {
		return nil
	}
	return r.write(sharedstorage.DLMRelay, sharedstorage.DLMRelayScript(sharedstorage.FenceDomain()), 0o755)
}

// endRelay removes the script of relayDLM. It leaves a file alone that is missing, unreadable or not ours.
func (r *run) endRelay() error {
	if text, _ := r.Env.FS.ReadFile(sharedstorage.DLMRelay); !sharedstorage.IsDLMRelay(text) {
		return nil
	}
	return r.remove(sharedstorage.DLMRelay)
}
