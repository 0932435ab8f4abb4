// This file keeps the NSS database of corosync-qdevice, which is a folder with its certificates. A database is "ours"
// if it has the marker file. One that the administrator has made is moved aside while ours is in use, and comes back
// when cluster.conf no longer names a certificate.

package qnetd

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

const (
	// Unit is the systemd unit of corosync-qdevice.
	Unit = "corosync-qdevice.service"
	// Database is the folder from which corosync-qdevice reads its certificates: net_nss_db_dir in its manual.
	Database = "/etc/corosync/qdevice/net/nssdb"
	// backup keeps a database that somebody else has made, for as long as ours is in its place.
	backup = Database + ".before-haobox"
	// marker is the file in our databases that has the certificate's name, and the checksums of the other files. Its
	// name begins with a slash, so that it can be appended to a folder's.
	marker = "/haobox"
	// toolLimit bounds a tool of NSS, which takes a fraction of a second. Our choice.
	toolLimit = 30 * time.Second
)

// databaseFiles are the files of a database of NSS, from certutil(1).
var databaseFiles = []string{"cert9.db", "key4.db", "pkcs11.txt"}

// Archive returns the files of this node's database in tar format. complete says that none is missing or empty.
func Archive(files platform.FS) (archive []byte, complete bool) {
	var b bytes.Buffer
	w := tar.NewWriter(&b) // It writes to memory.
	complete = true
	for _, file := range databaseFiles {
		text, _ := files.ReadFile(Database + "/" + file) // One that cannot be read counts as empty.
		complete = complete && len(text) > 0
		_ = w.WriteHeader(&tar.Header{Name: file, Mode: 0o600, Size: int64(len(text))})
		_, _ = w.Write(text)
	}
	_ = w.Close()
	return b.Bytes(), complete
}

// Installed returns the name of the certificate in this node's database, or "" if Install has not made that.
func Installed(files platform.FS) string {
	text, _ := files.ReadFile(Database + marker)
	name, _, _ := strings.Cut(string(text), "\n")
	return name
}

// Matches reports whether the database is exactly as Install has made it for conf. If conf names no certificate, that
// is any database but ours.
func Matches(files platform.FS, conf *config.Config) bool {
	name := CertificateOf(conf)
	if name == "" {
		return Installed(files) == ""
	}
	text, _ := files.ReadFile(Database + marker)
	return string(text) == describe(files, Database, name)
}

// describe returns the text of the marker for the files in dir. corosync-qdevice only reads them, so their checksums
// stay valid while it runs.
func describe(files platform.FS, dir, name string) string {
	lines := []string{name}
	for _, file := range databaseFiles {
		text, _ := files.ReadFile(dir + "/" + file) // One that cannot be read has another checksum.
		lines = append(lines, fmt.Sprintf("%x  %s", sha256.Sum256(text), file))
	}
	return strings.Join(lines, "\n") + "\n"
}

// Install makes the database have the certificate of conf. If conf names none, the node gets back the database that it
// had before, if any. corosync-qdevice reads it only at its start.
func Install(ctx context.Context, env platform.Env, conf *config.Config) error {
	files, name := env.FS, CertificateOf(conf)
	if Matches(files, conf) {
		return nil
	}
	// next is the folder that becomes the database: a new one, or the backup if conf names no certificate.
	next := backup
	if name != "" {
		next = Database + "." + rand.Text()
		defer removeFolder(files, next) // It is only left after a failure.
		err := create(ctx, env, next, name)
		if err != nil {
			return fmt.Errorf("create the NSS database for corosync-qdevice: %w", err)
		}
	}
	// Make room for next. The first database that is not ours becomes the backup, and any other is removed.
	var err error
	replacesForeign := name != "" && !exists(files, Database+marker)
	if replacesForeign && !exists(files, backup) {
		err = ignoreMissing(files.Rename(Database, backup))
	} else {
		err = removeFolder(files, Database)
	}
	if err == nil && exists(files, next) { // There may be no backup, and the node is then left without a database.
		err = files.Rename(next, Database)
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w", Database, err)
	}
	return nil
}

// create makes a database in a new folder, as corosync-qdevice-net-certutil(8) would.
func create(ctx context.Context, env platform.Env, dir, name string) error {
	c, err := load(env.FS, name)
	if err != nil {
		return err
	}
	password := rand.Text()
	p12, err := c.pkcs12(password)
	if err != nil {
		return err
	}
	err = env.FS.MkdirAll("/etc/corosync/qdevice/net", 0o755)
	if err == nil {
		err = env.FS.MkdirAll(dir, 0o700)
	}
	// The tools read their input from files, which are removed again when create returns. After the first error, both
	// loops do nothing more.
	for file, text := range map[string][]byte{"/ca": c.ca.Raw, "/p12": p12, "/password": []byte(password)} {
		if err == nil {
			err = env.FS.WriteFile(dir+file, text, 0o600)
		}
		defer env.FS.Remove(dir + file)
	}
	at := env.FS.Path(dir)
	for _, args := range [][]string{
		// These make an empty database, add the CA as trusted, and import the cluster's certificate with its key.
		{"certutil", "-N", "--empty-password"},
		{"certutil", "-A", "-n", "QNet CA", "-t", "CT,c,c", "-i", at + "/ca"},
		{"pk12util", "-i", at + "/p12", "-w", at + "/password"},
	} {
		if err == nil {
			err = run(ctx, env, append(args, "-d", "sql:"+at))
		}
	}
	if err != nil {
		return err
	}
	return env.FS.WriteFile(dir+marker, []byte(describe(env.FS, dir, name)), 0o600)
}

func run(ctx context.Context, env platform.Env, args []string) error {
	out := platform.Tail{Limit: 1 << 10}
	result, err := env.Runner.Run(ctx,
		platform.Cmd{Path: args[0], Args: args, Stdout: &out, Stderr: &out, Limit: toolLimit})
	if err == nil && !result.OK() {
		return fmt.Errorf("%s has failed: %s", args[0], strings.Join(strings.Fields(string(out.Bytes())), " "))
	}
	return err
}

// removeFolder removes a database. Its marker goes first, so that half of one is never taken for installed.
func removeFolder(files platform.FS, dir string) error {
	err := ignoreMissing(files.Remove(dir + marker))
	list, _ := files.ReadDir(dir) // If this fails, the folder is missing, or its removal below fails too.
	for _, entry := range list {
		err = errors.Join(err, files.Remove(dir+"/"+entry.Name()))
	}
	if err != nil {
		return err
	}
	return ignoreMissing(files.Remove(dir))
}

func exists(files platform.FS, name string) bool {
	_, err := files.Stat(name)
	return err == nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
