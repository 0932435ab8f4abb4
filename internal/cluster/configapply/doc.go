// Package configapply changes the configuration of a cluster. Every command and daemon that takes part in a change
// calls this package; docs/design.md has the rules.
//
// A change is one transaction. It is led by the worker of ricci, the process that serves the node API (Node.Lead):
//
//  1. Plan. Each member works out what the file would change in the running cluster (Node.Plan).
//  2. Preflight. The nodes test the resources and the fence devices that change (Safeguards).
//  3. Activate. The leader takes all members through the steps of the plan. Each does its part in Node.Step.
//  4. Verify. The services that ran before must run again. If one does not, the old file is activated again.
//
// The file may contain passwords, and travels over the node API. After that, the leader sends each request as an
// Order, which contains no secrets, through the cluster engine. All members receive these in the same order. Each
// member keeps a Pending record meanwhile, so that it can finish the change if the leader is gone (Node.Supervise).
//
// A change has three entry points:
//
//   - Node.Apply takes a file that no node has yet.
//   - Node.Activate takes a file that the commands of RHEL 6 have already stored on the nodes. They do that with
//     Node.Store, Node.Send, or CheckOn and StoreOn.
//   - Node.ChangeSecret changes a secret instead of the file.
//
// A node that was down during a change fetches the file before its corosync starts (Node.PrepareBoot).
package configapply
