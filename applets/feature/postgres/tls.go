// This file protects the replication by default. A server that has no TLS gets a certificate of its own, and one that
// has the administrator's keeps that. A standby needs no authority to verify either: with channel binding (RFC 5929),
// the primary proves that it knows the password of Login, and that the certificate is its own. That password is a
// secret of the cluster. So no certificate has to be distributed, and none that expires can stop the replication.

package postgres

import (
	"crypto/x509"
	"debug/elf"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

// tlsInclude is the line of confFile that reads tlsFile. It comes before the settings from cluster.conf.
const (
	tlsInclude    = "include_if_exists 'private/tls.conf'\n"
	sharedInclude = "include_if_exists 'private/shared.conf'\n"
)

// tlsFile turns TLS on with ownCertificate. It exists only while the administrator has not set up TLS.
func (a *action) tlsFile() string { return a.run + "/private/tls.conf" }

// ownCertificate has the key and the certificate that the agent has made. A boot replaces them.
func (a *action) ownCertificate() string { return a.run + "/private/tls.pem" }

func (a *action) hasOwnTLS() bool { return a.call.Exists(a.tlsFile()) }

// checksCertificates reports whether the administrator has a standby verify the primary's certificate instead.
func (a *action) checksCertificates() bool {
	return strings.HasPrefix(a.call.Param("sslmode"), "verify-")
}

// bindsChannel reports whether a standby demands TLS with channel binding. It does not while a node has an older
// release, whose server may lack TLS. Nor does it if its own server could not offer that, because the nodes are alike.
func (d dataDir) bindsChannel() bool {
	return !d.checksCertificates() && d.meta("mixed") == "" && d.tlsObstacle() == ""
}

// tlsObstacle returns why this server cannot offer TLS with channel binding, or "".
func (d dataDir) tlsObstacle() string {
	if d.call.Param("password") == "" {
		return "the resource has no password"
	}
	if isOn(d.configured("ssl")) {
		if d.certificateLacksDigest() {
			return "its certificate is signed with Ed25519"
		}
		return ""
	}
	if d.builtWithoutTLS() {
		return "PostgreSQL was built without TLS"
	}
	// These settings win over tlsFile. With one that does not fit, the server would not start.
	if d.overriding("ssl") != "" {
		return "ssl is turned off by ALTER SYSTEM or in cluster.conf"
	}
	if (d.overriding("ssl_cert_file") == "") != (d.overriding("ssl_key_file") == "") {
		return "only one of ssl_cert_file and ssl_key_file is set"
	}
	for _, s := range fileSettings {
		file := d.overriding(s.name)
		if strings.HasPrefix(s.name, "ssl_") && file != "" && !d.call.Exists(d.abs(file)) {
			return s.name + " names a file that is missing"
		}
	}
	return ""
}

// overriding returns the value of a setting that ALTER SYSTEM or cluster.conf has made, or "".
func (d dataDir) overriding(name string) (value string) {
	_ = d.asOwner(func() error {
		for _, file := range []string{d.data + "/" + autoConf, d.sharedFile()} {
			if value == "" {
				value = servers.PostgresSetting(d.call, file, name)
			}
		}
		return nil
	})
	return value
}

// abs returns the path of a file that a setting names.
func (d dataDir) abs(file string) string {
	if path.IsAbs(file) {
		return file
	}
	return d.data + "/" + file
}

// certificateLacksDigest reports whether the administrator's certificate has a signature without a hash function, for
// which channel binding is not defined.
func (d dataDir) certificateLacksDigest() bool {
	file := d.configured("ssl_cert_file")
	if file == "" {
		file = "server.crt"
	}
	var text []byte
	_ = d.asOwner(func() (err error) {
		text, err = agents.ReadLimited(d.call, d.abs(file), sizelimit.ServerConfig)
		return err
	})
	all, err := pemfile.Certificates(text)
	return err == nil && all[0].SignatureAlgorithm == x509.PureEd25519 // The first one is the server's.
}

// builtWithoutTLS reports whether the server lacks OpenSSL, as it does after a plain "./configure".
func (d dataDir) builtWithoutTLS() bool {
	dir, err := d.binFolder(d.version())
	if err != nil {
		return false
	}
	program, err := elf.Open(d.call.Env.FS.Path(dir + "/postgres"))
	if err != nil {
		return false
	}
	defer program.Close()
	libraries, err := program.ImportedLibraries()
	return err == nil && !slices.ContainsFunc(libraries, func(l string) bool { return strings.HasPrefix(l, "libssl") })
}

// provideTLS writes or removes tlsFile. changed says that a running server must reload.
func (cf settings) provideTLS() (changed bool, err error) {
	files := cf.call.Env.FS
	needed := !isOn(cf.dir.configured("ssl")) && cf.dir.tlsObstacle() == ""
	if !needed {
		err = cf.asOwner(func() error { return files.Remove(cf.tlsFile()) })
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return err == nil, err
	}
	if cf.hasOwnTLS() && cf.call.Exists(cf.ownCertificate()) {
		return false, nil
	}
	config, chain, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	if err != nil {
		return false, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(config.Certificates[0].PrivateKey)
	if err != nil {
		return false, err
	}
	both := append(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	// The other files may be left over in postgresql.conf, and need not exist while ssl is off there.
	text := fmt.Sprintf("ssl = on\nssl_cert_file = %s\nssl_key_file = %[1]s\n"+
		"ssl_ca_file = ''\nssl_crl_file = ''\nssl_dh_params_file = ''\n", confQuote(files.Path(cf.ownCertificate())))
	err = cf.asOwner(func() error {
		if err := files.WriteFile(cf.ownCertificate(), both, 0o600); err != nil {
			return err
		}
		return files.WriteFile(cf.tlsFile(), []byte(text), 0o600)
	})
	return err == nil, err
}

// includeTLS adds tlsInclude to the file of a server that an older release has started. It must not run in the
// background, where it could overwrite what a promotion has written.
func (cf settings) includeTLS() {
	text := cf.call.ReadText(cf.confFile())
	if strings.Contains(text, sharedInclude) && !strings.Contains(text, tlsInclude) {
		text = strings.Replace(text, sharedInclude, tlsInclude+sharedInclude, 1)
		cf.call.Warn(cf.call.WriteText(cf.confFile(), text, 0o644))
	}
}

// refreshTLS is provideTLS for a running server. It returns why the replication is not protected, or "".
func (cf settings) refreshTLS() (why string) {
	changed, err := cf.provideTLS()
	if err != nil {
		return "its certificate cannot be written to " + path.Dir(cf.tlsFile())
	}
	if changed {
		_ = cf.m.Kill(cf.procs.postmaster(), agents.SIGHUP) // A server that has just ended reads it at its start.
	}
	if cf.checksCertificates() {
		return ""
	}
	return cf.dir.tlsObstacle()
}

func reportUnprotected(why string, found *resource.Health) {
	if why != "" {
		found.Problems = append(found.Problems, resource.Problem{Kind: "replication-unprotected", Minor: true,
			Text:   "cannot replicate over verified TLS, because " + why,
			Remedy: "correct that on all nodes, or set sslmode=verify-full; see postgres.sh(8)"})
	}
}
