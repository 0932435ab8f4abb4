// Package api defines the local API of a node: the JSON types of the control sockets of rgmanager, fenced, qdiskd and
// "haobox agents", and one [Call] for each of their routes.
//
//	d.Handle(api.GetStatus.Handle(status))                        // in the daemon
//	status, err := api.GetStatus.Call(ctx, api.NewClient(env.FS)) // in any client
//
// Commands, ricci and the daemons themselves all go through it, so the subjects services, fencing
// and quorumdisk need not import each other. The packages that decide use its types, such as
// [ServiceState] and [FenceOp]; therefore it imports no leaf of platform.
//
// All keys are in snake_case. Numbers that the original suite shows, such as those of states and
// results, are the original's.
package api
