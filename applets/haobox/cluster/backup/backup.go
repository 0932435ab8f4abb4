// Package backup saves in one archive what it takes to build a cluster again, and restores that.
//
// The archive is a tar file with gzip, which a passphrase encrypts. Its files have the paths that they have on a node.
package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// summaryPath is where the archive has its Summary.
	summaryPath = "/haobox-backup.json"
	// format is the version of the archive. Others are refused.
	format = 1
	// overheadPerFile is the most bytes that tar adds to a file: headers, a name of 4 KiB, padding, and the end.
	overheadPerFile = 8 << 10
	// allowedModes are the permission bits that are taken from an archive. Only its owner may write a restored file.
	allowedModes = 0o755
)

// Summary describes a backup. It contains no secrets.
type Summary struct {
	Format int `json:"format"`
	// File is the name of the archive. The archive itself does not have it.
	File    string    `json:"file,omitempty"`
	Cluster string    `json:"cluster"`
	Version int       `json:"version"`
	Nodes   []string  `json:"nodes"`
	Time    time.Time `json:"time"`
	// Files are the paths of what is saved.
	Files []string `json:"files"`
}

// Archive is a backup in memory.
type Archive struct {
	Summary
	Conf  *config.Config
	files map[string]file
}

type file struct {
	data []byte
	mode fs.FileMode
	// time is the modification time in the archive. For a named secret, it serves as the version.
	time time.Time
}

// defaultName returns a name for the backup.
func (a *Archive) defaultName(encrypted bool) string {
	name := fmt.Sprintf("haobox-%s-v%d-%s.tar.gz", strings.ReplaceAll(a.Conf.Name, "/", "_"), a.Conf.Version,
		a.Time.Local().Format("20060102-150405"))
	if encrypted {
		name += ".enc"
	}
	return name
}

// Save writes a backup of this node's cluster to a file that only its owner can read. The cluster need not run. It
// replaces an earlier backup of that name, but no other file. If name is "" or a directory, the file gets a name with
// the time.
func Save(env platform.Env, name string, protection passphrase.Source) (Summary, error) {
	a, err := collect(env)
	if err != nil {
		return Summary{}, err
	}
	name = cmp.Or(name, a.defaultName(!protection.None))
	info, err := env.FS.Stat(name)
	special := err == nil && !info.Mode().IsRegular()
	switch {
	case err == nil && info.IsDir(): // The default name has the time, so only a backup of this second can have it.
		name = path.Join(name, a.defaultName(!protection.None))
	case name == "-" || special:
		return Summary{}, fmt.Errorf("%s is not a regular file: name a file or a directory", name)
	case err == nil && info.Size() > 0 && !isBackup(env.FS, name):
		return Summary{}, fmt.Errorf("%s already exists and is not a backup: choose another name", name)
	}
	phrase, err := protection.New()
	if err != nil {
		return Summary{}, err
	}
	data, err := a.bytes()
	if err == nil {
		data, err = phrase.Encrypt(data)
	}
	if err == nil {
		err = env.FS.WriteFile(name, data, 0o600)
	}
	if err != nil {
		return Summary{}, fmt.Errorf("write the backup: %w", err)
	}
	a.File = name
	return a.Summary, nil
}

// isBackup reports whether a file is a backup, whatever passphrase it has.
func isBackup(files platform.FS, name string) bool {
	f, err := files.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	file := bufio.NewReader(f)
	if passphrase.Encrypted(file) {
		return true
	}
	_, err = read(file)
	return err == nil
}

// collect reads all that goes into a backup from this node. Of the key, the decision files and the named files, it
// skips those that are missing or not regular files.
func collect(env platform.Env) (*Archive, error) {
	conf, err := localnode.RunningConfig(env)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("this machine is not in a cluster, so there is nothing to back up")
	}
	if err != nil {
		return nil, err
	}
	now := env.Clock.Now().UTC().Truncate(time.Second)
	a := &Archive{Conf: conf, files: map[string]file{config.Path: {conf.Doc.Bytes(), 0o640, now}}}
	all, err := secrets.Values(env.FS)
	if err != nil {
		return nil, fmt.Errorf("read the secrets: %w", err)
	}
	for _, name := range conf.NamedSecrets() {
		if all[name] == "" {
			return nil, fmt.Errorf("the secret %s is missing on this node, and the backup would not work: %s", name,
				secrets.Remedy(name))
		}
	}
	for name, value := range all {
		a.files[path.Join(secrets.Dir, name)] = file{[]byte(value), 0o600, now}
	}
	for _, name := range slices.Concat([]string{keyPath(conf)}, decisionFiles(), namedFiles(conf)) {
		info, err := env.FS.Stat(name)
		special := err == nil && !info.Mode().IsRegular()
		if special || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		data, err := env.FS.ReadFile(name)
		if err != nil {
			return nil, err
		}
		a.files[name] = file{data, info.Mode().Perm(), info.ModTime()}
	}
	if err := a.addRecord(env.FS, now); err != nil {
		return nil, err
	}
	// Save where each node runs. If the backup is restored on another z/VM system with the same guest names, the
	// machine can then tell that it is not the original. Otherwise it would fence the guests of the original cluster.
	nodes := ondemand.LoadIdentities(env.FS, conf.Name)
	locations := machineid.Load(env.FS).Export(conf, func(n string) config.Machine { return nodes.Of(n).Machine })
	if locations != nil {
		a.files[machineid.RecordPath] = file{locations, 0o644, now}
	}
	a.Summary = Summary{
		Format: format, Cluster: conf.Name, Version: conf.Version, Nodes: nodeNames(conf), Time: now,
		Files: slices.Sorted(maps.Keys(a.files)),
	}
	return a, nil
}

// addRecord adds the cluster's record of keys and secrets, which has a numbered generation of each value. The values
// of the record replace those that were read from the single files, because such a file may be damaged.
func (a *Archive) addRecord(files platform.FS, now time.Time) error {
	r, err := secrets.Load(files) // After an error, r has the part that was readable. A lost entry is reported first.
	r = secrets.Record{Entries: r.Of(secrets.Key, secrets.Secret, secrets.File)}
	for _, e := range r.Entries {
		if e.Lost() {
			return fmt.Errorf("%v %w, and the backup would not work: %s", e.ID, secrets.ErrLost, e.Remedy())
		}
		a.files[e.Path()] = file{e.Value, e.Mode(), now}
	}
	if len(r.Entries) > 0 {
		a.files[secrets.RecordPath] = file{r.Encode(secrets.RecordPath), 0o600, now}
	}
	return err
}

// keyPath returns the path of the cluster key, which corosync uses.
func keyPath(conf *config.Config) string {
	name, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{}) // It does not matter whether that is the default.
	return path.Clean(name)
}

// decisionFiles returns the files with the administrators' decisions: what is disabled, frozen or on standby, and the
// maintenance mode.
func decisionFiles() []string { return []string{api.SettingsFile, api.MaintenanceFile} }

// namedFiles returns the files that a configuration needs: those with passwords, and those in our own folders.
func namedFiles(conf *config.Config) []string {
	var sources config.SecretSources
	// The redactor is used only to fill sources with the names of the password files.
	config.NewRedactor().LearnConfig(conf.Doc, &sources)
	names := append(sources.Files, zvm.DefaultsFile)
	conf.Doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			if strings.HasPrefix(a.Value, "/etc/cluster/") || strings.HasPrefix(a.Value, "/etc/haobox/") {
				names = append(names, a.Value)
			}
		}
	})
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		isCleanPath := path.IsAbs(name) && name == path.Clean(name)
		savedAnyway := name == config.Path || name == keyPath(conf) || path.Dir(name) == secrets.Dir
		return !isCleanPath || savedAnyway
	})
}

func nodeNames(conf *config.Config) (names []string) {
	for _, n := range conf.Nodes {
		names = append(names, n.Name)
	}
	return names
}

func (a *Archive) bytes() ([]byte, error) {
	summary, err := json.MarshalIndent(a.Summary, "", "\t")
	if err != nil {
		return nil, err
	}
	files := maps.Clone(a.files)
	files[summaryPath] = file{append(summary, '\n'), 0o644, a.Time}
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	w := tar.NewWriter(zipped)
	size := 0
	for _, name := range append([]string{summaryPath}, a.Files...) {
		f := files[name]
		size += len(f.data) + overheadPerFile
		if err := sizelimit.Backup.Check(size); err != nil {
			return nil, fmt.Errorf("with %s, the backup would be %w", name, err)
		}
		headErr := w.WriteHeader(&tar.Header{
			Name: strings.TrimPrefix(name, "/"), Size: int64(len(f.data)), Mode: int64(f.mode), ModTime: f.time,
		})
		_, dataErr := w.Write(f.data)
		err = cmp.Or(err, headErr, dataErr)
	}
	err = errors.Join(err, w.Close(), zipped.Close())
	return out.Bytes(), err
}

// Open reads a backup, and checks that it is whole.
func Open(files platform.FS, name string, protection passphrase.Source) (*Archive, error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	defer f.Close()
	plain, err := protection.Decrypt(f, sizelimit.OtherFile) // That leaves room for data that gzip cannot compress.
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	a, err := read(plain)
	if errors.Is(err, sizelimit.ErrExceeded) {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err != nil {
		return nil, fmt.Errorf(`%s is damaged, or was not made by "haobox cluster backup" (%w); `+
			`"haobox config apply" takes a cluster.conf`, name, err)
	}
	if a.Format != format {
		return nil, fmt.Errorf("%s was made by a newer release of haobox: update haobox on this machine", name)
	}
	a.File = name
	return a, nil
}

func read(f io.Reader) (*Archive, error) {
	zipped, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	limited := sizelimit.Backup.Reader(zipped)
	a, r := &Archive{files: map[string]file{}}, tar.NewReader(limited)
	for {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if head.Size > int64(sizelimit.Backup.Max()) { // A sparse file may be far larger than the archive.
			return nil, sizelimit.Backup.Err()
		}
		if head.Typeflag != tar.TypeReg {
			continue // If the summary lists this file, its absence is reported below.
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		a.files[path.Join("/", head.Name)] = file{data, fs.FileMode(head.Mode) & allowedModes, head.ModTime}
	}
	_, err = io.Copy(io.Discard, limited) // gzip verifies its checksum only at the end of the stream.
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(a.files[summaryPath].data, &a.Summary) != nil {
		return nil, errors.New("it has no summary")
	}
	for _, name := range a.Files {
		if _, has := a.files[name]; !has {
			return nil, errors.New("it lacks " + name)
		}
	}
	doc, err := config.Parse("cluster.conf of the backup", a.files[config.Path].data)
	if err != nil {
		return nil, err
	}
	a.Conf = config.Decode(doc)
	return a, nil
}

// secrets returns the named secrets of the backup.
func (a *Archive) secrets() map[string]string {
	all := map[string]string{}
	for name, f := range a.files {
		if path.Dir(name) == secrets.Dir && name != secrets.RecordPath {
			all[path.Base(name)] = string(f.data)
		}
	}
	return all
}
