// Package configapply is how the configuration of a cluster changes. Every command and daemon that does a part of that
// calls this package; docs/rules/changes.md has the rules.
//
// A change is one transaction, which ricci's worker leads (Node.Lead):
//
//  1. Plan. Each member says what its running cluster makes of the file: Node.Plan.
//  2. Preflight. The nodes try the resources and the fence devices that change: Safeguards.
//  3. Activate. The leader takes all members through the steps of the plan. Each does its part in Node.Step.
//  4. Verify. The services that ran before must run again. If one does not, the old file is activated once more.
//
// The file travels over the node API. Each later Order has no secret, and goes through the engine's agreed order.
// Each member keeps a Pending record meanwhile, and finishes the change if the leader is gone: Node.Supervise.
//
// There are three entries. Node.Apply takes a file that no node has. Node.Activate takes the one that the commands of
// RHEL 6 have stored on the nodes beforehand, with Node.Store, Node.Send, or CheckOn and StoreOn. Node.ChangeSecret
// takes a secret. A node that was down meanwhile fetches the file before its corosync starts: Node.PrepareBoot.
package configapply
