// Package api defines the local API of a node: the JSON types of the control sockets of rgmanager, fenced, qdiskd and
// "haobox agents", and [Client], which has one typed method for each route.
//
//	status, err := api.NewClient(env.FS).Status(ctx)
//
// Commands, ricci and the daemons themselves all go through it, so the subjects services, fencing
// and quorumdisk need not import each other. The packages that decide use its types, such as
// [ServiceState] and [FenceOp]; therefore it imports no leaf of platform.
//
// All keys are in snake_case. Numbers that the original suite shows, such as those of states and
// results, are the original's.
package api
