package nodeapi

import (
	"github.com/haobox/haobox/internal/admin/appdata"
	"github.com/haobox/haobox/internal/admin/clustertrust"
	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/admin/fencedevice"
	"github.com/haobox/haobox/internal/admin/invitation"
	"github.com/haobox/haobox/internal/admin/lifecycle"
	"github.com/haobox/haobox/internal/admin/logs"
	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/admin/monitoring"
	"github.com/haobox/haobox/internal/admin/observe"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/qdevice"
	"github.com/haobox/haobox/internal/admin/qdisk"
	"github.com/haobox/haobox/internal/admin/rekey"
	"github.com/haobox/haobox/internal/admin/roll"
	"github.com/haobox/haobox/internal/admin/runner"
	"github.com/haobox/haobox/internal/admin/service"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/preflight"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Table returns all operations with their handlers on a node. It does no I/O and starts nothing.
func Table(node operate.Local) rpc.Table {
	general, services := operate.Handlers{Node: node}, service.Handlers{Node: node}
	upkeep, devices := maintenance.Handlers{Node: node}, fencedevice.Handlers{Node: node}
	inviter := invitation.NewInviter(node)
	trusts, records := clustertrust.Cluster{Env: node.Env, Rollout: node.Node}, truststore.Host{Env: node.Env}
	nodes, key := lifecycle.Handlers{Node: node}, rekey.Handlers{Node: node}
	drills := drill.Handlers{Runner: Runner(node)}
	disk, monitor := qdisk.Handlers{Node: node}, monitoring.Handlers{Node: node}
	observer, data := observe.NewHandlers(node.Env), appdata.Node{Env: node.Env}
	return rpc.Table{
		// The state of the cluster
		operate.GetHealth.Handle(general.GetHealth),
		operate.GetStatus.Handle(general.GetStatus),
		operate.GetWhy.Handle(general.GetWhy),
		logs.Get.Handle(logs.Handlers{Env: node.Env}.Get),
		operate.GetPlan.Handle(general.GetPlan),
		operate.GetNodes.Handle(general.GetNodes),

		// What a console reads from one node
		observe.Watch.Handle(observer.Watch),
		observe.Timeline.Handle(observer.Timeline),
		observe.FenceHistory.Handle(observer.FenceHistory),
		observe.Doctor.Handle(observer.Doctor),
		observe.FenceAgents.Handle(observer.FenceAgents),
		observe.FenceAgent.Handle(observer.FenceAgent),
		observe.ResourceAgents.Handle(observer.ResourceAgents),
		observe.ResourceTypes.Handle(observer.ResourceTypes),
		observe.ResourceDefaults.Handle(observer.ResourceDefaults),
		observe.MakeReport.Handle(observer.MakeReport),
		observe.ReadReport.Handle(observer.ReadReport),

		// Services
		service.List.Handle(services.List),
		service.Show.Handle(services.Show),
		service.GetOutput.Handle(services.GetOutput),
		service.Start.Handle(services.Start),
		service.Stop.Handle(services.Stop),
		service.Restart.Handle(services.Restart),
		service.Move.Handle(services.Move),
		service.Freeze.Handle(services.Freeze),
		service.Thaw.Handle(services.Thaw),
		service.Refresh.Handle(services.Refresh),
		service.RefreshAll.Handle(services.RefreshAll),
		service.Promote.Handle(services.Promote),
		service.Add.Handle(services.Add),
		service.AddPostgres.Handle(services.AddPostgres),
		service.CheckAction.Handle(services.CheckAction),
		service.ProposeCheck.Handle(services.ProposeCheck),
		service.Set.Handle(services.Set),
		service.Remove.Handle(services.Remove),

		// The configuration
		operate.GetConfig.Handle(general.GetConfig),
		operate.GetHistory.Handle(general.GetHistory),
		operate.PlanConfig.Handle(general.PlanConfig),
		operate.ApplyConfig.Handle(general.ApplyConfig),
		operate.StoreConfig.Handle(general.StoreConfig),
		operate.ChangeNode.Handle(general.ChangeNode),
		operate.ListSecrets.Handle(general.ListSecrets),
		operate.SetSecret.Handle(services.SetSecret),
		operate.RemoveSecret.Handle(general.RemoveSecret),
		operate.ListAttributes.Handle(general.ListAttributes),
		operate.GetAttribute.Handle(general.GetAttribute),
		operate.SetAttribute.Handle(general.SetAttribute),
		operate.DeleteAttribute.Handle(general.DeleteAttribute),
		qdevice.GetStatus.Handle(qdevice.Handlers{Node: node}.GetStatus),
		qdevice.Remove.Handle(qdevice.Handlers{Node: node}.Remove),
		qdisk.Add.Handle(disk.Add),
		qdisk.Remove.Handle(disk.Remove),
		qdisk.GetStatus.Handle(disk.GetStatus),
		qdisk.Inspect.Handle(disk.Inspect),
		qdisk.GetNode.Handle(disk.GetNode),

		// Alerts and metrics
		monitoring.ListAlerts.Handle(monitor.ListAlerts),
		monitoring.AddAlert.Handle(monitor.AddAlert),
		monitoring.RemoveAlert.Handle(monitor.RemoveAlert),
		monitoring.TestAlerts.Handle(monitor.TestAlerts),
		monitoring.TryAlert.Handle(monitor.TryAlert),
		monitoring.EnableMetrics.Handle(monitor.EnableMetrics),
		monitoring.DisableMetrics.Handle(monitor.DisableMetrics),
		monitoring.InspectMetrics.Handle(monitor.InspectMetrics),

		// Fencing and maintenance
		operate.GetFences.Handle(general.GetFences),
		operate.GetProofs.Handle(general.GetProofs),
		operate.CheckFencing.Handle(general.CheckFencing),
		operate.ConfirmOff.Handle(general.ConfirmOff),
		fencedevice.Show.Handle(devices.Show),
		fencedevice.Add.Handle(devices.Add),
		fencedevice.Set.Handle(devices.Set),
		fencedevice.Rekey.Handle(devices.Rekey),
		fencedevice.Trust.Handle(devices.Trust),
		fencedevice.Remove.Handle(devices.Remove),
		maintenance.Standby.Handle(upkeep.Standby),
		maintenance.Idle.Handle(upkeep.Idle),
		maintenance.Disarm.Handle(upkeep.Disarm),
		maintenance.Arm.Handle(upkeep.Arm),
		maintenance.Unlock.Handle(upkeep.Unlock),
		maintenance.JoinFenceDomain.Handle(upkeep.JoinFenceDomain),
		maintenance.RestartDaemons.Handle(upkeep.RestartDaemons),
		maintenance.StartRGManager.Handle(upkeep.Daemon("start", "rgmanager")),
		maintenance.RestartFenced.Handle(upkeep.Daemon("restart", "fenced")),
		maintenance.RestartQdiskd.Handle(upkeep.Daemon("restart", "qdiskd")),
		maintenance.RestoreFile.Handle(upkeep.RestoreFile),

		// Starting, stopping and removing nodes, and the key
		lifecycle.StartNode.Handle(nodes.StartNode),
		lifecycle.StopNode.Handle(nodes.StopNode),
		lifecycle.RebootNode.Handle(nodes.RebootNode),
		lifecycle.FenceNode.Handle(nodes.FenceNode),
		lifecycle.RemoveNode.Handle(nodes.RemoveNode),
		lifecycle.ReplaceNode.Handle(nodes.ReplaceNode),
		lifecycle.Start.Handle(nodes.Start),
		lifecycle.StartAlone.Handle(nodes.StartAlone),
		lifecycle.Stop.Handle(nodes.Stop),
		lifecycle.Destroy.Handle(nodes.Destroy),
		lifecycle.DestroyLocal.Handle(nodes.DestroyLocal),
		lifecycle.ApplyStopped.Handle(nodes.ApplyStopped),
		lifecycle.Launch.Handle(nodes.Launch),
		lifecycle.Readmit.Handle(nodes.Readmit),
		lifecycle.CheckLeave.Handle(nodes.CheckLeave),
		lifecycle.Leave.Handle(nodes.Leave),
		lifecycle.Reboot.Handle(nodes.Reboot),
		rekey.Change.Handle(key.Change),
		rekey.Stage.Handle(key.Stage),
		rekey.Discard.Handle(key.Discard),
		rekey.Install.Handle(key.Install),
		rekey.Await.Handle(key.Await),

		// Creating a cluster, adding nodes, and trust
		setup.Init.Handle(setup.InitOn(node.Node)),
		invitation.Invite.Handle(inviter.Invite),
		invitation.Join.Handle(invitation.JoinOn(node.Node)),
		invitation.GetCertificate.Handle(inviter.Certificate),
		invitation.Claim.Handle(inviter.Claim),
		invitation.Offer.Handle(inviter.Offer),
		invitation.Enter.Handle(inviter.Enter),
		invitation.Fetch.Handle(inviter.Fetch),
		invitation.Report.Handle(inviter.Report),
		clustertrust.List.Handle(trusts.List),
		clustertrust.Revoke.Handle(trusts.Revoke),
		clustertrust.Sync.Handle(trusts.Sync),
		clustertrust.Wipe.Handle(trusts.Wipe),
		clustertrust.WipeLuci.Handle(trusts.WipeLuci),
		clustertrust.Grant.Handle(trusts.Grant),
		truststore.GetRecords.Handle(records.Records),
		truststore.Exchange.Handle(trusts.Deliver),
		truststore.GetFingerprint.Handle(records.Fingerprint),

		// Long operations, and the roll
		runner.List.Handle(Runner(node).List),
		runner.Follow.Handle(Runner(node).Follow),
		runner.Resume.Handle(Runner(node).Resume),
		runner.Cancel.Handle(Runner(node).Cancel),
		runner.Interrupt.Handle(Runner(node).Interrupt),
		runner.Exchange.Handle(Runner(node).Exchange),
		roll.Preview.Handle(roll.Handlers{Node: node}.Preview),
		roll.Start.Handle(roll.Handlers{Node: node}.Start),
		roll.Abort.Handle(roll.Handlers{Node: node}.Abort),
		roll.Instruct.Handle(roll.Handlers{Node: node}.Instruct),

		// Drills and PostgreSQL
		drill.Plan.Handle(drills.Plan),
		drill.Run.Handle(drills.Run),
		drill.Last.Handle(drills.Last),
		drill.Stop.Handle(drills.Stop),
		drill.Forget.Handle(drills.Forget),
		drill.Restrict.Handle(drills.Restrict),
		drill.Kill.Handle(drills.Kill),
		service.ApplyPassword.Handle(services.ApplyPassword),
		service.PostgresShow.Handle(services.PostgresShow),
		service.PostgresSet.Handle(services.PostgresSet),
		service.PostgresHBA.Handle(services.PostgresHBA),
		service.PostgresRebuild.Handle(services.PostgresRebuild),
		service.PostgresRestore.Handle(services.PostgresRestore),
		service.PostgresUpgrade.Handle(services.PostgresUpgrade),

		// A member's part in a change of the configuration
		rollout.LeadChange.Handle(node.Lead),
		rollout.DoStep.Handle(node.Step),
		rollout.PlanFile.Handle(node.PlanFile),
		rollout.StoreFile.Handle(node.StoreFile),
		appdata.Survey.Handle(data.Survey),
		appdata.Inspect.Handle(data.Inspect),
		appdata.Copy.Handle(data.Copy),
		appdata.Record.Handle(data.Record),

		// Other questions between members
		peer.GetCredentials.Handle(peer.Host{Env: node.Env}.Credentials),
		peer.Ping.Handle(peer.Host{}.Ping),
		logs.GetOwn.Handle(logs.Handlers{Env: node.Env}.GetOwn),
		service.GetOwnObservations.Handle(services.GetOwnObservations),
		service.GetOwnOutput.Handle(services.GetOwnOutput),
		operate.ProveForMember.Handle(general.ProveForMember),
		keystore.Share.Handle(daemon.ShareSecrets(node.Env)),
		preflight.TryHealthChecks.Handle(api.NewClient(node.Env.FS).TryHealthChecks),
	}
}

// Runner returns a node's part in the long operations, with all their kinds.
func Runner(node operate.Local) runner.Member {
	return runner.Member{Node: node, Kinds: []runner.AnyKind{
		// The roll
		roll.Kind,

		// Nodes, the key and the quorum disk
		lifecycle.Starting, lifecycle.Stopping, lifecycle.Destroying, lifecycle.Removing, lifecycle.Replacing,
		invitation.Adding, rekey.Changing, qdisk.Adding,

		// Drills and PostgreSQL
		drill.Kind, service.RestoreKind, service.UpgradeKind, service.RestartKind,
	}}
}
