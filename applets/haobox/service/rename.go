// This file renames a service. It only edits cluster.conf: that the service keeps running, with its record and its
// history, belongs to the change (see resource.FindRenames).

package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Rename is the operation behind "haobox service rename".
var Rename = rpc.Operation[Renaming, Result]{
	Name: "service.rename", Permission: access.Configure, Limit: rpc.WaitLimit,
	Summary: "Give a service another name, without stopping it.",
}

// Renaming is the input of Rename.
type Renaming struct {
	Name
	// NewName is without "service:".
	NewName string `json:"new_name"`
	clusterops.ChangeOptions
	clusterops.Waiting
}

// Rename gives a service another name. It may be repeated: a service that has just got the name is left as it is.
func (h Handlers) Rename(ctx context.Context, in Renaming) (Result, error) {
	if err := CheckName(in.NewName); err != nil {
		return Result{}, rpc.Errorf(rpc.Invalid, "%v", err)
	}
	o, id := NewOperator(ctx, h.Node, in.ChangeOptions, in.Waiting), "service:"+in.NewName
	st, err := o.Status(ctx)
	if err != nil {
		return Result{}, err
	}
	if was := st.FullName(in.Service); was != id && st.PresentName(was) == id {
		return resultOf(st.Service(id), false), nil
	}
	change, err := o.Change(ctx, new(Spec), o.Options.Check, func(doc *xmldoc.Document) error {
		d, err := Find(doc, in.Service)
		if err != nil {
			return err
		}
		return d.rename(in.NewName)
	})
	if err != nil || o.Options.Check {
		return Result{Name: in.NewName, Changed: change.Changed, Change: &change}, err
	}
	_, s, err := o.ServiceStatus(ctx, id)
	if err != nil {
		return Result{}, fmt.Errorf("%s is now called %s, but its state is unknown: %w", in.Service, in.NewName, err)
	}
	result := resultOf(s, change.Changed)
	result.Change = &change
	return result, nil
}

// rename gives the service another name in its document, unless it would not keep running under that.
func (d Definition) rename(to string) error {
	if d.ID() == "service:"+to {
		return nil
	}
	if _, err := Find(d.doc, to); err == nil {
		return fmt.Errorf("there is a service '%s' already; choose another name", to)
	}
	conf := config.Decode(d.doc)
	top := conf.Set(resource.Builtin()).At(d.elem)
	namesIt := func(use *xmldoc.Element) bool { return d.Resolve(use).Get("service_name") == d.Name() }
	why := ""
	switch {
	case top == nil:
		why = `it has an error; see "haobox config check"`
	case top.NameIsFixed() != "":
		why = top.NameIsFixed()
	case slices.ContainsFunc(d.Uses(), namesIt):
		why = "one of its resources has that name in service_name, and would have to restart; remove that attribute"
	case conf.RM.CentralProcessing && len(d.rm().Child("events").Elements()) > 0:
		why = "the event scripts of the cluster may use that name"
	}
	if why != "" {
		return fmt.Errorf("%s cannot be renamed: %s", ShortName(d.ID()), why)
	}
	config.RenameService(d.doc, d.Name(), to)
	return nil
}
