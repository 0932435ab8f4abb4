// This file has the node attributes that conditions test and that OCF agents keep. rgmanager stores them.
//
// A node can have up to three values for one name, each with its own lifetime. A value that lasts until the reboot
// hides one that was set forever, and that hides the one in cluster.conf. A node without a value of its own has that
// of the whole cluster.

package clusterops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These operations are "haobox node attribute".
var (
	ListAttributes = rpc.Operation[rpc.None, AttributeList]{
		Name: "attribute.list", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "List the attributes of all nodes.",
	}
	GetAttribute = rpc.Operation[AttributeName, api.Attribute]{
		Name: "attribute.get", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "Get the value of an attribute that conditions see.",
	}
	SetAttribute = rpc.Operation[AttributeValue, AttributeChange]{
		Name: "attribute.set", Permission: access.Configure, Limit: ReadLimit,
		Summary: "Set an attribute. Services whose conditions name it may move or stop.",
	}
	DeleteAttribute = rpc.Operation[AttributeName, AttributeChange]{
		Name: "attribute.delete", Permission: access.Configure, Limit: ReadLimit,
		Summary: "Remove an attribute that was set at run time.",
	}
)

// AttributeList is the output of ListAttributes.
type AttributeList struct {
	Attributes []api.Attribute `json:"attributes"`
	// Dampenings have the changes that are waiting for the delay of their attribute.
	Dampenings []api.Dampening `json:"dampenings,omitempty"`
}

// AttributeName names an attribute.
type AttributeName struct {
	Name string `json:"name"`
	// Node has the attribute. On a node, it defaults to that node.
	Node string `json:"node,omitempty"`
	// ClusterWide means the attribute of the whole cluster instead.
	ClusterWide bool `json:"cluster_wide,omitempty"`
}

// Target implements rpc.Targeted.
func (in AttributeName) Target() string { return strings.TrimSuffix(in.Name+" of "+in.Node, " of ") }

// AttributeValue is the input of SetAttribute.
type AttributeValue struct {
	AttributeName
	Value string `json:"value,omitempty"`
	// UntilReboot forgets the value when the node is fenced or boots.
	UntilReboot bool `json:"until_reboot,omitempty"`
}

// AttributeChange is the result of a change of an attribute.
type AttributeChange struct {
	Set     api.Attribute   `json:"set,omitzero"`
	Deleted []api.Attribute `json:"deleted,omitempty"`
	// Text says which value counts now.
	Text string `json:"text"`
}

var errClusterWide = rpc.Errorf(rpc.Invalid, "--cluster-wide cannot be combined with --node or --until-reboot")

// ListAttributes asks rgmanager.
func (h Handlers) ListAttributes(ctx context.Context, _ rpc.None) (AttributeList, error) {
	all, err := api.GetAttributes.Call(ctx, h.Node.daemons())
	if err != nil {
		return AttributeList{}, err
	}
	waiting, err := api.GetDampenings.Call(ctx, h.Node.daemons())
	// The copy is never nil, so that an empty list is [] in JSON.
	return AttributeList{Attributes: append([]api.Attribute{}, all...), Dampenings: waiting}, err
}

// namedAttribute validates the input, and returns an attribute that has only Name and Node. Node is "" for an
// attribute of the whole cluster.
func (l Local) namedAttribute(ctx context.Context, in AttributeName) (api.Attribute, error) {
	a := api.Attribute{Name: in.Name}
	switch {
	case !resource.IsAttributeName(a.Name):
		return a, rpc.Errorf(rpc.Invalid,
			"%q is not a valid name; use up to %d letters, digits and the characters -_.:#",
			a.Name, resource.MaxAttributeName)
	case in.ClusterWide && in.Node != "":
		return a, errClusterWide
	case in.ClusterWide:
		return a, nil
	case in.Node == "" && rpc.OriginOf(ctx).Console != "": // A console may have reached any node.
		return a, rpc.Errorf(rpc.Invalid, "specify either --node or --cluster-wide")
	}
	s, err := l.Status(ctx)
	if err != nil {
		return a, err
	}
	a.Node = cmp.Or(in.Node, s.NodeName(s.Local))
	if n := s.Node(a.Node); n == nil || n.QDisk { // The status lists the quorum disk among the nodes.
		return a, fmt.Errorf("the cluster has no node %s; 'haobox status' lists the nodes", a.Node)
	}
	return a, nil
}

// attributesLike returns the attributes with the name and node of a, and then those of the whole cluster. Each list
// keeps rgmanager's order, so its first value is the one that counts.
func (l Local) attributesLike(ctx context.Context, a api.Attribute) (own, shared []api.Attribute, err error) {
	all, err := api.GetAttributes.Call(ctx, l.daemons())
	for _, x := range all {
		switch {
		case x.Name == a.Name && x.Node == a.Node:
			own = append(own, x)
		case x.Name == a.Name && x.Node == "":
			shared = append(shared, x)
		}
	}
	return own, shared, err
}

func ownerOf(a api.Attribute) string { return cmp.Or(a.Node, "the cluster") }

// GetAttribute fails if the attribute has no value.
func (h Handlers) GetAttribute(ctx context.Context, in AttributeName) (api.Attribute, error) {
	a, err := h.Node.namedAttribute(ctx, in)
	if err != nil {
		return a, err
	}
	own, shared, err := h.Node.attributesLike(ctx, a)
	if all := slices.Concat(own, shared); len(all) > 0 {
		return all[0], err
	}
	return a, cmp.Or(err, fmt.Errorf("%s has no attribute %s", ownerOf(a), a.Name))
}

// SetAttribute waits until this node has saved the value.
func (h Handlers) SetAttribute(ctx context.Context, in AttributeValue) (out AttributeChange, err error) {
	if in.ClusterWide && in.UntilReboot {
		return out, errClusterWide
	}
	a, err := h.Node.namedAttribute(ctx, in.AttributeName)
	if err != nil {
		return out, err
	}
	a.Value, a.Lifetime = in.Value, api.Forever
	if in.UntilReboot {
		a.Lifetime = api.UntilReboot
	}
	if err := h.Node.changeAttribute(ctx, api.SetAttribute{Attribute: a}); err != nil {
		return out, err
	}
	out = AttributeChange{Set: a, Text: fmt.Sprintf("%s of %s is now %q.", a.Name, ownerOf(a), a.Value)}
	// The value is set, so an error here only costs the hint that another value hides it.
	if own, _, _ := h.Node.attributesLike(ctx, a); len(own) > 0 && own[0].Value != a.Value {
		out.Text = fmt.Sprintf("%s of %s is set, but the value %q overrides it until the node reboots; "+
			"'haobox node attribute delete' removes both.", a.Name, ownerOf(a), own[0].Value)
	}
	return out, nil
}

// DeleteAttribute removes the values that were set at run time, until the reboot or forever. A value in cluster.conf
// stays, and it is an error if that is the only one.
func (h Handlers) DeleteAttribute(ctx context.Context, in AttributeName) (out AttributeChange, err error) {
	a, err := h.Node.namedAttribute(ctx, in)
	if err != nil {
		return out, err
	}
	own, _, err := h.Node.attributesLike(ctx, a)
	if err != nil {
		return out, err
	}
	deleted, text := []api.Attribute{}, fmt.Sprintf("%s no longer has the attribute %s.", ownerOf(a), a.Name)
	// Delete the hidden values first. Otherwise one of them would take effect for a moment.
	for _, x := range slices.Backward(own) {
		switch {
		case x.Lifetime == api.Configured && len(own) == 1:
			return out, fmt.Errorf("%s of %s is in cluster.conf; remove it there", a.Name, a.Node)
		case x.Lifetime == api.Configured:
			text = fmt.Sprintf("%s of %s is now %q, as set in cluster.conf.", a.Name, a.Node, x.Value)
			continue
		}
		if err := h.Node.changeAttribute(ctx, api.SetAttribute{Attribute: x, Delete: true}); err != nil {
			return out, err
		}
		deleted = append(deleted, x)
	}
	return AttributeChange{Deleted: deleted, Text: text}, nil
}

func (l Local) changeAttribute(ctx context.Context, s api.SetAttribute) error {
	s.AwaitSaved = true
	answer, err := api.ChangeAttribute.Call(ctx, l.daemons(), s)
	switch {
	case err != nil:
		return err
	case answer.Code != api.ResultOK:
		return fmt.Errorf("change %s of %s: %s", s.Name, ownerOf(s.Attribute), answer.Refusal())
	case answer.Unsaved != "":
		return errors.New(answer.Unsaved)
	}
	return nil
}
