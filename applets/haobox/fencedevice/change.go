// This file applies an edit of a fence device to the cluster. Passwords are not kept in cluster.conf: each new one
// becomes a named secret, to which the file refers. The edit therefore runs twice, first as a check with the passwords
// in plain text, and then for real with the secrets.

package fencedevice

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Operator changes the fence devices of a cluster for a person.
type Operator struct {
	Cluster clusterops.Local
	Secrets clusterops.SecretStore
	// Options go with each change of the configuration.
	Options api.ApplyOptions
}

// IsInline reports whether an option has a password itself, and not the name of a secret.
func IsInline(a config.Arg) bool {
	_, named := secrets.Named(a.Value)
	return a.Value != "" && !named && IsPassword(a.Name)
}

// password is a new password in a document: the attribute attr of elem has it as its value.
type password struct {
	elem        *xmldoc.Element
	attr, value string
	// old is what the attribute had before, and node is "" for the device itself.
	old, node string
}

// change is one call of Add or Set.
type change struct {
	Operator
	spec *Spec
	add  bool
	// created are the secrets that it has made.
	created clusterops.NewSecrets
}

// run applies the change. It first has the cluster check the edit, before any secret is stored, so that a refusal
// leaves nothing behind. If only one password changes, run updates its secret and leaves cluster.conf alone.
func (c *change) run(ctx context.Context) (api.Change, error) {
	var secretOnly *secrets.Change // It is set if a new value for one secret is all that the edit needs.
	check := c.Options
	check.Check = true
	result, err := clusterops.Change(ctx, c.Cluster, check, func(doc *xmldoc.Document) error {
		before := doc.Clone()
		passwords, err := c.edit(doc)
		if err == nil {
			secretOnly = onlySecret(before, doc, passwords)
		}
		return err
	})
	if err != nil {
		return result, err
	}
	if !result.Changed || c.Options.Check {
		return result, nil
	}
	if secretOnly != nil {
		secretOnly.By, secretOnly.Force = c.Options.By, c.Options.Force
		// The check has counted on a new version of cluster.conf, but there will be none.
		result = api.Change{Changed: true, Version: result.Version - 1}
		result.Notes = []string{"the secret " + secretOnly.Name + " has the new password"}
		return result, c.Secrets.Change(ctx, *secretOnly)
	}
	result, err = clusterops.Change(ctx, c.Cluster, c.Options, func(doc *xmldoc.Document) error {
		passwords, err := c.edit(doc)
		if err != nil {
			return err
		}
		return c.store(ctx, doc, passwords)
	})
	if err != nil {
		// If the new file has become active despite the error, the cluster refuses to remove the secrets that it uses.
		c.created.Discard(ctx, c.Secrets, c.Options.By)
	}
	return result, err
}

// edit changes a document. It returns the passwords that are new, which the document now has in plain text.
func (c *change) edit(doc *xmldoc.Document) (fresh []password, err error) {
	before := doc.Clone()
	e := &editor{Spec: c.spec, doc: doc}
	if err := e.edit(c.add); err != nil {
		return nil, err
	}
	for _, p := range e.passwords {
		if name, named := secrets.Named(p.old); named && c.Secrets.Value(name) == p.value {
			p.elem.SetAttr(p.attr, p.old) // The old secret has this password already, so keep referring to it.
		} else {
			fresh = append(fresh, p)
		}
	}
	// Adding a device again is allowed if that changes nothing, so that the command can be repeated.
	addsExisting := c.add && config.Decode(before).FenceDevice(e.Name) != nil
	if addsExisting && confchange.Differs(before, doc) {
		return nil, fmt.Errorf(`%s already exists, with different settings; see "haobox fence show %[1]s", `+
			`and change it with "haobox fence set"`, e.Name)
	}
	if c.Options.Force {
		return fresh, nil
	}
	return fresh, checkTargets(config.Decode(doc), e.Name)
}

// onlySecret handles an edit that changes nothing but one password, whose secret nothing else uses. It returns the
// change of that secret, so that cluster.conf can stay as it is. For any other edit it returns nil.
func onlySecret(before, after *xmldoc.Document, passwords []password) *secrets.Change {
	if len(passwords) != 1 {
		return nil
	}
	p, users := passwords[0], 0
	name, named := secrets.Named(p.old)
	before.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			if a.Value == p.old {
				users++
			}
		}
	})
	if !named || users != 1 {
		return nil
	}
	// p.elem is in after. Put the old reference back for a moment, to see whether anything else differs.
	p.elem.SetAttr(p.attr, p.old)
	defer p.elem.SetAttr(p.attr, p.value)
	if confchange.Differs(before, after) {
		return nil
	}
	return &secrets.Change{Name: name, Value: p.value}
}

// store replaces passwords by named secrets.
func (c *change) store(ctx context.Context, doc *xmldoc.Document, passwords []password) error {
	used := config.Decode(doc).NamedSecrets()
	for _, p := range passwords {
		secret := secrets.Change{Name: p.secretName(c.spec.Name), Value: p.value, By: c.Options.By}
		reference, err := c.created.Add(ctx, c.Secrets, secret, used)
		if err != nil {
			return err
		}
		p.elem.SetAttr(p.attr, reference)
	}
	return nil
}

// secretName returns the name that the secret gets if that is free.
func (p password) secretName(device string) string {
	words := []string{device, p.node}
	if config.FenceOptionName("", p.attr) != "password" {
		words = append(words, p.attr)
	}
	name := strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(strings.Join(words, "-"), "-"), "-")
	const longestSuffix = "-9999" // A name that is taken gets a number, and must still be valid then.
	if secrets.CheckName(name+longestSuffix) != nil {
		return "fence"
	}
	return name
}

// Remove asks for confirmation, and takes a device away from some nodes. If nodes is nil, it removes the device from
// the configuration. Only with Force may a node lose its last device. The secrets stay, for "haobox config undo".
func (o Operator) Remove(ctx context.Context, name string, nodes []string) (api.Change, error) {
	edit := func(doc *xmldoc.Document) error {
		unfenced, err := remove(doc, name, nodes)
		if err != nil {
			return err
		}
		if unfenced != nil && !o.Options.Force {
			return fmt.Errorf("nothing could fence %s without %s, so no service would fail over; "+
				`run "haobox fence add" first, or use --force`, strings.Join(unfenced, ", "), name)
		}
		return nil
	}
	check := o.Options
	check.Check = true
	result, err := clusterops.Change(ctx, o.Cluster, check, edit)
	if err != nil {
		return result, err
	}
	if !result.Changed || o.Options.Check {
		return result, nil
	}
	question := "Remove the fence device " + name
	if nodes != nil {
		question += " from " + strings.Join(nodes, ", ")
	}
	if err := rpc.Confirm(ctx, rpc.Question{Text: question + "?"}); err != nil {
		return api.Change{}, err
	}
	return clusterops.Change(ctx, o.Cluster, o.Options, edit)
}
