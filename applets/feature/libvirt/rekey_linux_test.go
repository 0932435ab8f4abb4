package libvirt

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// shellServer accepts the keys in authorized_keys of a home directory. With shell, it runs commands there.
func shellServer(t *testing.T, home string, shell bool) string {
	t.Helper()
	server := &ssh.ServerConfig{}
	server.PublicKeyCallback = func(_ ssh.ConnMetadata, k ssh.PublicKey) (*ssh.Permissions, error) {
		keys := must(os.ReadFile(home + "/.ssh/authorized_keys"))
		if !bytes.Contains(keys, bytes.TrimSpace(ssh.MarshalAuthorizedKey(k))) {
			return nil, errors.New("unknown key")
		}
		return nil, nil
	}
	server.AddHostKey(must(ssh.NewSignerFromKey(keyOf(2))))
	return serve(t, func(conn net.Conn) {
		_, channels, _, err := ssh.NewServerConn(conn, server)
		if err != nil {
			return
		}
		for c := range channels {
			stream, requests, err := c.Accept()
			if err != nil {
				return
			}
			r := <-requests
			cmd := exec.CommandContext(t.Context(), "sh", "-c", string(r.Payload[4:]))
			cmd.Dir = home
			_ = r.Reply(shell && cmd.Run() == nil, nil)
			stream.Close()
		}
	})
}

func TestReplaceKey(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, comment      string
		shell              bool
		want               string
		replaced, oldWorks bool
	}{
		{"our own key", keyComment, true, "<nil>", true, false},
		{"a person's key", "ann@desk", true, "still accepts the old one", true, true},
		{"no shell", keyComment, false, "add " + nextKeyFile + ".pub", false, true},
	} {
		env := platformtest.NewEnv(t)
		files, address := env.FS, shellServer(t, env.Root, tt.shell)
		if err := makeKey(files, config.FenceKeyFile); err != nil {
			t.Fatal(err)
		}
		old, known := must(readKey(files, config.FenceKeyFile)), env.Root+"/known"
		hostKey := knownhosts.Line([]string{address}, must(ssh.NewPublicKey(keyOf(2).Public())))
		err := errors.Join(files.MkdirAll("/.ssh", 0o700), files.MkdirAll(known, 0o700),
			files.WriteFile("/known", []byte(hostKey), 0o600),
			files.WriteFile("/.ssh/authorized_keys", []byte("# other\nno-pty "+old.public+" "+tt.comment), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		has := func(text string) bool {
			return strings.Contains(string(must(files.ReadFile("/.ssh/authorized_keys"))), text)
		}
		replace := func(otherNode error) error {
			return replaceKey(t.Context(), env.Env, driver.KeyReplacement{
				Devices: []config.FenceOptions{config.FenceOptions{}.
					With("uri", "qemu+ssh://fence@"+address+"/system").
					With("identity_file", config.FenceKeyFile).With("known_hosts", known)},
				Progress: func(string) {},
				Share: func(key []byte) error {
					return errors.Join(files.WriteFile(old.name, key, 0o600), otherNode)
				},
			})
		}
		if replace(errors.New("it is down")) == nil || !has(old.public) {
			t.Errorf("%s: a node that lacks the new key cannot fence", tt.name)
		}
		err = replace(nil)
		now := must(readKey(files, config.FenceKeyFile))
		if !strings.Contains(fmt.Sprint(err), tt.want) || (now.public != old.public) != tt.replaced ||
			has(old.public) != tt.oldWorks || !has("\nno-pty "+now.public) || !has("# other") {
			t.Errorf("%s: %v\n%s", tt.name, err, must(files.ReadFile("/.ssh/authorized_keys")))
		}
	}
}
