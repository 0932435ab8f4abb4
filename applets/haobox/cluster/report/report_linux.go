// This file gathers the report for a support case. The report leaves the site, so it must contain no secret. The
// collector therefore first learns every password that it can find, in configurations, secret files and password
// scripts. It then removes these from all that it gathers. If a file with passwords cannot be read, there is no
// report.

package report

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/haobox/haobox/applets/haobox/monitor/logs"
	"github.com/haobox/haobox/applets/haobox/monitor/why"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These limits of a report are our choice.
const (
	sourceLimit = 20 * time.Second // each file, program and daemon, unless Source.Limit is longer
	scriptLimit = 10 * time.Second // each script that prints a password, as in fence_zvmip(8)
	whyLimit    = time.Minute      // the daemons, for all histories together; after that, their files answer
	packLimit   = 5 * time.Minute  // the whole
	maxParallel = 4                // sources at a time: the machine has other things to do
	maxGathered = 8 << 20          // bytes of each source: the last ones
)

const (
	clusterLogs = "/var/log/cluster"
	clusterDir  = "/etc/cluster"
)

// knownConf is what a report has to know before it begins.
type knownConf struct {
	redactor *config.Redactor
	files    map[string]string // configurations without secrets, or what is wrong with them
	own      *config.Config    // the node's cluster.conf, or nil
	subjects []string          // of "haobox why": services and nodes
	others   []string          // nodes
	warning  string            // a line for the sender, or ""
}

// failedScript does not name the script, because its command line may have a secret.
const failedScript = "a password script has failed, so its password cannot be hidden: " +
	"search the archive for it before you send it\n"

// collector gathers a report on one node.
type collector struct{ env platform.Env }

// Write gathers the report and writes it to a new file. The name "" is haobox-HOST-TIME.tar.gz, and "-" is env.Stdout.
// It says on env.Stderr when a file is ready, and leaves no file after an error.
func Write(ctx context.Context, env platform.Env, to string) (err error) {
	c := collector{env}
	ctx, cancel := context.WithTimeout(ctx, packLimit)
	defer cancel()
	host, err := c.env.Hostname()
	if err != nil {
		return fmt.Errorf("ask for the host name: %w", err)
	}
	now := c.env.Clock.Now()
	folder := "haobox-" + host + "-" + now.Format("20060102-150405")
	k, err := c.readConfigs(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(c.env.Stderr, k.warning)
	out := c.env.Stdout
	if to != "-" {
		to = cmp.Or(to, folder+".tar.gz")
		var f platform.File // the deferred function must see the result err
		f, err = c.env.FS.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("make the archive: %w", err)
		}
		defer func() {
			if closing := f.Close(); err == nil && closing != nil {
				err = fmt.Errorf("write the archive: %w", closing)
			}
			if err != nil {
				_ = c.env.FS.Remove(to)
			}
		}()
		out = f
	}
	// An error of pack reaches the reader of the pipe. Run returns it, as a failure to copy the input of gzip.
	r, w := io.Pipe()
	var packing sync.WaitGroup
	packing.Go(func() { w.CloseWithError(c.pack(ctx, w, folder, host, now, k)) })
	var fault strings.Builder
	res, err := c.env.Runner.Run(ctx,
		platform.Cmd{Path: "gzip", Args: []string{"gzip", "-c"}, Stdin: r, Stdout: out, Stderr: &fault})
	r.Close()
	cancel()
	packing.Wait() // if gzip has failed, programs may still be gathering
	switch {
	case err != nil:
		return fmt.Errorf("pack the archive: %w", err)
	case !res.OK():
		return fmt.Errorf("pack the archive: gzip failed: %s", strings.TrimSpace(fault.String()))
	}
	if to != "-" {
		fmt.Fprintf(c.env.Stderr,
			"%s is ready; its README lists the contents, and explains how to get the logs of the other nodes\n", to)
	}
	return nil
}

// errIfUnreadable takes the result of reading a file that may have passwords. It returns nil if that has worked, or if
// there is no such file. Any other error prevents the report, because an unknown password would stay in the logs.
func errIfUnreadable(file string, err error) error {
	switch {
	case err == nil, errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR),
		errors.Is(err, syscall.ENAMETOOLONG):
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("read %s to find the passwords to hide: run this command as root", file)
	case errors.Is(err, sizelimit.ErrExceeded):
		return fmt.Errorf("read %s to find the passwords to hide: %w; shorten the file, or move it away", file, err)
	}
	return fmt.Errorf("read the passwords to hide: %w; make %s readable, or remove it", err, file)
}

// readConfigs reads the configurations, and all secrets that are where they belong.
func (c collector) readConfigs(ctx context.Context) (*knownConf, error) {
	k := &knownConf{redactor: config.NewRedactor(), files: map[string]string{}}
	ownFile := localnode.File(c.env)
	older, err := c.olderConfigs(ownFile)
	if err != nil {
		return nil, err
	}
	unitDirs, err := c.listFolder("/run/credentials")
	if err != nil {
		return nil, err
	}
	var sources config.SecretSources
	// systemd keeps the secrets of its units in /etc/credstore and below /run/credentials (systemd-creds(1)).
	for _, dir := range append([]string{"/etc/haobox", "/etc/credstore"}, unitDirs...) {
		found, err := c.listFolder(dir)
		if err != nil {
			return nil, err
		}
		sources.Files = append(sources.Files, found...)
	}
	named, err := c.listFolder(clusterDir + "/secrets")
	if err != nil {
		return nil, err
	}
	// The record has the value of a secret even if its file is lost or was edited.
	_, err = c.env.FS.ReadFile(secrets.RecordPath)
	if err := errIfUnreadable(secrets.RecordPath, err); err != nil {
		return nil, err
	}
	recorded, _ := secrets.Values(c.env.FS) // It fails only without a record. The next loop reads the files.
	for _, value := range recorded {
		k.redactor.Learn(value)
	}
	for _, file := range named {
		if strings.HasPrefix(path.Base(file), ".") {
			continue // It is the record or a temporary file. No secret has such a name.
		}
		text, err := c.readSecret(file)
		if err := errIfUnreadable(file, err); err != nil {
			return nil, err
		}
		k.redactor.Learn(strings.TrimSpace(text))
	}
	reported := []string{ownFile, config.RunningPath} // The older versions are read only for their passwords.
	for _, file := range slices.Concat(reported, older) {
		current := slices.Contains(reported, file)
		text, err := config.Read(c.env.FS, file)
		if err := errIfUnreadable(file, err); err != nil {
			return nil, err
		}
		if err != nil {
			continue // The file does not exist.
		}
		doc, err := config.Parse(file, text)
		if err != nil {
			k.redactor.LearnBroken(string(text), &sources)
			if current {
				k.files[file] = "left out, because the passwords in it cannot be identified: " + err.Error() + "\n"
			}
			continue
		}
		k.redactor.LearnConfig(doc, &sources)
		if current {
			k.files[file] = config.WithoutSecrets(doc)
		}
		if file == ownFile {
			c.addSubjects(ctx, k, doc)
		}
	}
	if err := c.learnSecrets(ctx, k, sources); err != nil {
		return nil, err
	}
	return k, nil
}

// olderConfigs lists the regular files of clusterDir, except for ownFile. They may be older versions of cluster.conf,
// whose passwords can still be in the logs.
func (c collector) olderConfigs(ownFile string) (files []string, err error) {
	olds, err := c.listFolder(clusterDir)
	if err != nil {
		return nil, err
	}
	for _, f := range olds {
		info, err := c.env.FS.Stat(f)
		if err := errIfUnreadable(f, err); err != nil {
			return nil, err
		}
		regular := err == nil && info.Mode().IsRegular()
		if regular && f != ownFile {
			files = append(files, f)
		}
	}
	return files, nil
}

// learnSecrets reads the secrets that password scripts and files hold.
func (c collector) learnSecrets(ctx context.Context, k *knownConf, sources config.SecretSources) error {
	for _, script := range sources.Scripts {
		out := platform.Tail{Limit: maxGathered}
		// A script that fails does not prevent the report, which may be about just that failure. Whatever it has
		// printed counts as a password.
		res, err := c.env.Runner.Run(ctx,
			platform.Cmd{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Stdout: &out, Limit: scriptLimit})
		if err != nil || !res.OK() {
			k.warning = failedScript
		}
		k.redactor.LearnFile(lastLines(&out))
	}
	for _, file := range sources.Files {
		text, err := c.readSecret(file)
		if err := errIfUnreadable(file, err); err != nil {
			return err
		}
		k.redactor.LearnFile(text)
	}
	return nil
}

// readSecret reads a file with passwords. It returns "" for anything but a regular file, because a pipe would never
// end.
func (c collector) readSecret(file string) (string, error) {
	info, err := c.env.FS.Stat(file)
	if err != nil || !info.Mode().IsRegular() {
		return "", err
	}
	f, err := c.env.FS.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := sizelimit.Settings.Read(f)
	return string(text), err
}

// listFolder returns the paths of the entries of a folder, or none if there is no such folder.
func (c collector) listFolder(dir string) (out []string, err error) {
	entries, err := c.env.FS.ReadDir(dir)
	for _, e := range entries {
		out = append(out, path.Join(dir, e.Name()))
	}
	return out, errIfUnreadable(dir, err)
}

// addSubjects notes the nodes and services whose history the report includes, and the names of the other nodes.
func (c collector) addSubjects(ctx context.Context, k *knownConf, doc *xmldoc.Document) {
	conf := config.Decode(doc)
	k.own = conf
	for _, n := range conf.Nodes {
		k.subjects = append(k.subjects, "node:"+n.Name)
	}
	for _, top := range conf.Set(localnode.Rules(ctx, c.env, doc, nil)).Tree {
		k.subjects = append(k.subjects, top.ID())
	}
	local := localnode.DisplayName(ctx, c.env, conf)
	for _, n := range conf.Nodes {
		if n.Name != local {
			k.others = append(k.others, n.Name)
		}
	}
}

// gathered is the text of a source, and why it is incomplete.
type gathered struct {
	text string
	err  error
}

// pack writes the archive. Its README says what could not be gathered.
func (c collector) pack(ctx context.Context, w io.Writer, folder, host string, now time.Time, k *knownConf) error {
	archive := tar.NewWriter(w)
	var index []Entry
	// add lists a source in the README, and archives it unless it has failed without any text.
	add := func(name, text string, fault error) error {
		e := Entry{Name: name, Size: len(text)}
		if fault != nil {
			e.Fault = fault.Error()
		}
		index = append(index, e)
		if fault != nil && text == "" {
			return nil
		}
		return addFile(archive, folder+"/"+name, text, now)
	}
	for _, file := range slices.Sorted(maps.Keys(k.files)) {
		name := "config/" + strings.TrimPrefix(strings.TrimPrefix(file, clusterDir), "/")
		if err := add(name, k.redactor.Text(k.files[file]), nil); err != nil {
			return err
		}
	}
	asking, cancel := context.WithTimeout(ctx, whyLimit)
	defer cancel()
	asker := why.NewAskerOfAll(asking, c.env, func() *config.Config { return k.own })
	sources := Sources()
	for _, subject := range k.subjects {
		sources = append(sources, historySource(asking, asker, subject, now.Location()))
	}
	if err := c.gatherAll(ctx, sources, maxParallel, k.redactor, add); err != nil {
		return err
	}
	// Each log can take several times maxGathered of memory, and none waits for anything but the disk.
	if err := c.gatherAll(ctx, c.logFiles(), 1, k.redactor, add); err != nil {
		return err
	}
	slices.SortFunc(index, func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
	readme := k.redactor.Text(Index(host, now, index, k.others)) + k.warning
	if err := addFile(archive, folder+"/README", readme, now); err != nil {
		return err
	}
	return archive.Close()
}

// logFiles lists the log files of the cluster.
func (c collector) logFiles() (sources []Source) {
	files, _ := c.env.FS.ReadDir(clusterLogs) // Without this folder, the report still has the journal.
	for _, e := range files {
		if e.Type().IsRegular() {
			sources = append(sources,
				Source{Name: "log/" + logs.UnpackedName(e.Name()), Path: path.Join(clusterLogs, e.Name())})
		}
	}
	return sources
}

// gatherAll gathers the sources, some at a time, and passes their texts to add without secrets, one after the other.
// Each is passed on as soon as it is ready, so that none stays in memory behind a slow one. The first error of add
// ends it.
func (c collector) gatherAll(
	ctx context.Context, sources []Source, atOnce int, redactor *config.Redactor,
	add func(name, text string, fault error) error,
) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	var adding sync.Mutex
	for _, s := range sources {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			text, fault := c.gatherSource(ctx, s)
			text = redactor.Text(text)
			adding.Lock()
			defer adding.Unlock()
			return add(s.Name, text, fault)
		})
	}
	return group.Wait()
}

// gatherSource gets one source, or as much of it as there is within its limit.
func (c collector) gatherSource(ctx context.Context, s Source) (string, error) {
	limit := max(s.Limit, sourceLimit)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch {
	case s.Ask != nil:
		out := platform.Tail{Limit: maxGathered}
		text, err := s.Ask(ctx, api.NewClient(c.env.FS))
		_, _ = out.Write(text)
		return lastLines(&out), err
	case s.Path != "":
		// A read cannot be interrupted. If the file system hangs, this goroutine is left behind.
		done := make(chan gathered, 1)
		go func() {
			text, err := c.readLast(ctx, s.Path)
			done <- gathered{text, err}
		}()
		select {
		case r := <-done:
			return r.text, r.err
		case <-ctx.Done():
			return "", fmt.Errorf("no answer within %v", phrase.Duration(limit))
		}
	}
	cmd := platform.Cmd{Path: s.Command[0], Args: s.Command, Limit: limit}
	if s.Ours { // The program is an applet of this binary, which Args[0] selects.
		self, err := os.Executable()
		if err != nil {
			return "", err
		}
		cmd.Path = self
	}
	out := platform.Tail{Limit: maxGathered}
	cmd.Stdout, cmd.Stderr = &out, &out
	res, err := c.env.Runner.Run(ctx, cmd)
	if err == nil && res.TimedOut {
		err = fmt.Errorf("timed out after %v", phrase.Duration(limit))
	}
	return lastLines(&out), err // The output is wanted whatever the exit status is.
}

// readLast reads the end of a file, which may be packed. The lines about checks would push all others out of it.
func (c collector) readLast(ctx context.Context, name string) (string, error) {
	out := platform.Tail{Limit: maxGathered}
	err := logs.CopyEventful(ctx, c.env, &out, name)
	return lastLines(&out), err
}

// lastLines returns what t kept, from the first whole line on.
func lastLines(t *platform.Tail) string {
	text := string(t.Bytes())
	if !t.Dropped() {
		return text
	}
	_, text, _ = strings.Cut(text, "\n")
	return "[the beginning is left out]\n" + text
}
