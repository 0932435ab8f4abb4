// This file replaces the SSH key with which the nodes log in to the libvirt hosts to fence each other.

package libvirt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"slices"

	"golang.org/x/crypto/ssh"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These files exist while a replacement is unfinished, so that a repeated command goes on with the same keys.
const nextKeyFile, oldKeyFile = config.FenceKeyFile + ".new", config.FenceKeyFile + ".old"

// These scripts edit authorized_keys. authorizeScript takes the old and the new public key. It appends a copy of the
// old key's line with the new key in it, so that the options in front of the key are kept. withdrawScript takes the
// old key, and deletes its line. A line without keyComment stays, because a person may log in with that key too.
const (
	authorizeScript = `f=.ssh/authorized_keys; new=$(sed -n 's|%s.*|%s ` + keyComment + `|p' $f) && ` +
		`test -n "$new" && printf '\n%%s\n' "$new" >>$f`
	withdrawScript = `sed -i --follow-symlinks '\|%s ` + keyComment + `$|d' .ssh/authorized_keys`
)

var errKeyRefused = errors.New("the host does not accept the key")

// keyFile is a private key on this node.
type keyFile struct {
	name   string
	text   []byte
	signer ssh.Signer
	// public is the type and the public key, as in authorized_keys.
	public string
}

func readKey(files platform.FS, name string) (k keyFile, err error) {
	text, err := platform.ReadFileAtMost(files, name, sizelimit.Password)
	if err != nil {
		return k, err
	}
	text = pemfile.Text(text)
	signer, err := ssh.ParsePrivateKey(text)
	if err != nil {
		return k, fmt.Errorf(`%s is not a private key without a passphrase; "ssh-keygen -p" removes one, `+
			`and "puttygen -O private-openssh" converts a .ppk file`, name)
	}
	public := signer.PublicKey()
	line := public.Type() + " " + base64.StdEncoding.EncodeToString(public.Marshal())
	return keyFile{name, text, signer, line}, nil
}

// replaceKey has all hosts accept a new key, gives that to the nodes, and only then withdraws the old one. So fencing
// works wherever it is interrupted. Only a login counts as proof of what a host accepts.
func replaceKey(ctx context.Context, env platform.Env, r driver.KeyReplacement) error {
	hosts, err := hostsOfKey(r.Devices)
	if err != nil {
		return err
	}
	old, next, err := stageKeys(env.FS)
	if err != nil {
		return fmt.Errorf("create a new SSH key: %w", err)
	}
	for _, h := range hosts {
		r.Progress("Adding the new key on " + h.URI + ".")
		if err := h.authorize(ctx, env, old, next); err != nil {
			return err
		}
	}
	if err := r.Share(next.text); err != nil {
		return err
	}
	var failures []error // A host that fails must not leave the old key valid on the others.
	for _, h := range hosts {
		r.Progress("Removing the old key on " + h.URI + ".")
		failures = append(failures, h.withdraw(ctx, env, old, next))
	}
	if err := cmp.Or(failures...); err != nil {
		return fmt.Errorf("all nodes use the new key, but %w", err)
	}
	err = env.FS.WriteFile(config.FencePublicKeyFile, []byte(next.public+" "+keyComment+"\n"), 0o644)
	// The replacement is complete, so its files go in any case.
	for _, name := range []string{nextKeyFile + ".pub", nextKeyFile, oldKeyFile} {
		removeErr := env.FS.Remove(name)
		err = cmp.Or(err, removeErr)
	}
	return err
}

// hostsOfKey returns each account that the devices log in to with the cluster's key.
func hostsOfKey(devices []config.FenceOptions) (all []Host, err error) {
	for _, device := range devices {
		hosts, err := hostsOfDevice(device)
		if err != nil {
			return nil, err
		}
		for _, h := range hosts {
			same := func(o Host) bool { return o.address == h.address && o.user == h.user }
			usesClusterKey := h.transport == "ssh" && h.keyFile == config.FenceKeyFile
			if usesClusterKey && !slices.ContainsFunc(all, same) {
				all = append(all, h)
			}
		}
	}
	return all, nil
}

// stageKeys returns the old and the new key, and creates their files if this is a new replacement. If an interrupted
// run has already installed the new key on this node, the copy of the old one is left as it is.
func stageKeys(files platform.FS) (old, next keyFile, err error) {
	current, err := readKey(files, config.FenceKeyFile)
	if err == nil {
		err = makeKey(files, nextKeyFile)
	}
	if err == nil {
		next, err = readKey(files, nextKeyFile)
	}
	if err == nil && !bytes.Equal(current.text, next.text) {
		err = files.WriteFile(oldKeyFile, current.text, 0o600)
	}
	if err == nil {
		old, err = readKey(files, oldKeyFile)
	}
	return old, next, err
}

// authorize makes the host accept the new key. It ignores the result of the script, because the account may have no
// shell. Only a login with the new key decides.
func (h Host) authorize(ctx context.Context, env platform.Env, old, next keyFile) error {
	err := h.runWith(ctx, env, next, "")
	if errors.Is(err, errKeyRefused) {
		_ = h.runWith(ctx, env, old, fmt.Sprintf(authorizeScript, old.public, next.public))
		err = h.runWith(ctx, env, next, "")
	}
	if errors.Is(err, errKeyRefused) {
		return fmt.Errorf("%s does not let the cluster add a key: add %s.pub to authorized_keys there, "+
			"and repeat this command on this node", h.URI, next.name)
	}
	return err
}

// withdraw makes the host refuse the old key. As in authorize, only a login decides, and not the script.
func (h Host) withdraw(ctx context.Context, env platform.Env, old, next keyFile) error {
	_ = h.runWith(ctx, env, next, fmt.Sprintf(withdrawScript, old.public))
	err := h.runWith(ctx, env, old, "")
	if errors.Is(err, errKeyRefused) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%s still accepts the old one: remove %s from authorized_keys there, "+
		"and repeat this command on this node", h.URI, old.public)
}

// runWith logs in with a key, and runs a script unless that is "".
func (h Host) runWith(ctx context.Context, env platform.Env, key keyFile, script string) error {
	h.keyFile = key.name
	// There is no connection yet, so the host's key is looked up by h.address, with a placeholder for the remote end.
	client, err := h.sshConfig(env.FS, &net.TCPAddr{})
	if err == nil {
		err = h.logIn(ctx, client, script)
	}
	if isKeyRefused(err) {
		return errKeyRefused
	}
	return err
}
