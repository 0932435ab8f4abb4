// This file finds the named secrets in cluster.conf. A password there may have the form "secret:NAME", which refers to
// a value that the nodes keep outside the file.

package config

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// takesNamed reports whether an attribute can name a secret in place of its value.
func takesNamed(element, attr string) bool {
	return slices.Contains([]string{"fencedevice", "device", "alert", "header", "postgres"}, element) &&
		Secret(element, attr)
}

// NamedSecrets returns the names of the secrets that the configuration uses, sorted. c may be nil.
func (c *Config) NamedSecrets() (names []string) {
	if c == nil {
		return nil
	}
	// These sections have the elements for which takesNamed can be true.
	for _, part := range []string{"clusternodes", "fencedevices", "logging", "rm"} {
		for _, top := range c.Doc.Root.ChildrenNamed(part) {
			top.Walk(func(e *xmldoc.Element) {
				for _, a := range e.Attrs {
					if name, named := secrets.Named(a.Value); named && takesNamed(e.Name, a.Name) {
						names = append(names, name)
					}
				}
			})
		}
	}
	if c.Qdevice != nil && c.Qdevice.Certificate != "" {
		names = append(names, CertificateSecrets(c.Qdevice.Certificate)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// UsersOf describes the parts of the configuration that need a secret, a shared file or the cluster key, sorted. An
// attribute may refer to it as "secret:NAME", or by the path of its file. c may be nil.
func (c *Config) UsersOf(id secrets.ID) (users []string) {
	switch {
	case c == nil:
		return nil
	case id.Kind == secrets.Key: // Every cluster uses its key for these, whatever cluster.conf says.
		return []string{"corosync", "node API"}
	}
	hasCertificate := c.Qdevice != nil && slices.Contains(CertificateSecrets(c.Qdevice.Certificate), id.Name)
	if id.Kind == secrets.Secret && hasCertificate {
		users = append(users, "qdevice")
	}
	c.Doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			named := id.Kind == secrets.Secret && a.Value == secrets.Prefix+id.Name && takesNamed(e.Name, a.Name)
			byPath := a.Value != "" && a.Value == id.Path()
			if named || byPath {
				users = append(users, strings.TrimSpace(e.Name+" "+e.Get("name")))
			}
		}
	})
	slices.Sort(users)
	return slices.Compact(users)
}

// namedSecrets warns of a value that looks like the name of a secret, and is used as it stands.
func (v *validator) namedSecrets(c *Config) {
	c.Doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			if !strings.HasPrefix(a.Value, secrets.Prefix) {
				continue
			}
			_, named := secrets.Named(a.Value)
			switch {
			case !takesNamed(e.Name, a.Name):
				v.warn(e, a.Name, "this value is used literally: only passwords and keys of fence devices, "+
					"alerts and postgres can refer to a secret")
			case !named:
				v.warn(e, a.Name, "this value is used literally, because %v", secrets.ErrName)
			}
		}
	})
}
