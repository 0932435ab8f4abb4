//go:build linux

package luci

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/transport"
)

const stateDir = "/var/lib/luci"

// enterState makes the state folder. Root then becomes the folder's owner: the service
// must be able to read what root's commands write.
func enterState(fsys platform.FS, dir string) error {
	if err := fsys.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		if err := becomeOwner(fsys.Path(dir)); err != nil {
			return err
		}
	}
	return fsys.MkdirAll(dir+"/certs", 0o700)
}

func becomeOwner(dir string) error {
	if files, _ := os.ReadDir(dir); dir == stateDir && len(files) == 0 {
		if u, err := user.Lookup("luci"); err == nil {
			uid, _ := strconv.Atoi(u.Uid)
			gid, _ := strconv.Atoi(u.Gid)
			if err := os.Chown(dir, uid, gid); err != nil {
				return err
			}
		}
	}
	var owner syscall.Stat_t
	if err := syscall.Stat(dir, &owner); err != nil || owner.Uid == 0 {
		return err
	}
	return proc.Become(int(owner.Uid), int(owner.Gid))
}

const (
	// certificateLife stays below the 825 days that Apple's systems accept.
	certificateLife = 824 * 24 * time.Hour
	// selfMade is the first line of a host.pem that luci may replace.
	selfMade = "# Made by luci, and renewed when it starts.\n"
)

// hostCertificate reads the certificate and key for browsers. It makes them if the file
// is missing, or is luci's own and in the last third of its life.
func hostCertificate(env platform.Env, file, host string) (pair tls.Certificate, err error) {
	now := env.Clock.Now()
	text, err := env.FS.ReadFile(file)
	if err == nil {
		pair, err = tls.X509KeyPair(text, text)
		if err != nil || !strings.HasPrefix(string(text), selfMade) || pair.Leaf.NotAfter.Sub(now) > certificateLife/3 {
			return pair, err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return pair, err
	}
	config, cert, err := transport.ServerTLS{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(certificateLife)}.Config(transport.Endpoint{Host: host})
	if err != nil {
		return pair, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(config.Certificates[0].PrivateKey)
	if err != nil {
		return pair, err
	}
	text = append([]byte(selfMade+string(cert)), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := env.FS.WriteFile(file, text, 0o600); err != nil {
		return pair, err
	}
	return tls.X509KeyPair(text, text)
}
