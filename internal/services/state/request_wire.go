package state

import "github.com/haobox/haobox/internal/api"

// On the wire, a request is one of these bytes, followed by its fields. New types go to the end.
const (
	noRequest = iota
	requestEnable
	requestStart
	requestDisable
	requestStop
	requestRestart
	requestRelocate
	requestMigrate
	requestFailback
	requestFreeze
	requestUnfreeze
	requestConvalesce
	requestLock
	requestUnlock
	requestQueryLock
	requestAssumeIdle
	requestStandby
	requestEndStandby
	requestDisarm
	requestArm
	requestSetAttribute
	requestPromote
	requestRefresh
	requestPreview
	requestDampen
)

func (q Enable) write(w *writer) {
	w.U8(requestEnable)
	w.Text(q.Service)
	w.Node(q.Node)
	w.Bool(q.ByDomain)
	w.override(q.Lenient)
}

func (q Start) write(w *writer) {
	w.U8(requestStart)
	w.Text(q.Service)
	w.Node(q.Node)
	w.Bool(q.ByDomain)
	w.override(q.Lenient)
}

func (q Disable) write(w *writer) {
	w.U8(requestDisable)
	w.Text(q.Service)
	w.override(q.Force)
}

func (q Stop) write(w *writer) {
	w.U8(requestStop)
	w.Text(q.Service)
}

func (q Restart) write(w *writer) {
	w.U8(requestRestart)
	w.Text(q.Service)
	w.Node(q.Node)
	w.Bool(q.ByDomain)
	w.override(q.Lenient)
}

func (q Relocate) write(w *writer) {
	w.U8(requestRelocate)
	w.Text(q.Service)
	w.Node(q.Node)
	w.override(q.Lenient)
}

func (q Migrate) write(w *writer) {
	w.U8(requestMigrate)
	w.Text(q.Service)
	w.Node(q.Node)
	w.override(q.Lenient)
}

func (q Failback) write(w *writer) {
	w.U8(requestFailback)
	w.Text(q.Service)
	w.Node(q.Node)
}

func (q Freeze) write(w *writer) {
	w.U8(requestFreeze)
	w.Text(q.Service)
}

func (q Unfreeze) write(w *writer) {
	w.U8(requestUnfreeze)
	w.Text(q.Service)
}

func (q Convalesce) write(w *writer) {
	w.U8(requestConvalesce)
	w.Text(q.Service)
}

func (Lock) write(w *writer) { w.U8(requestLock) }

func (Unlock) write(w *writer) { w.U8(requestUnlock) }

func (QueryLock) write(w *writer) { w.U8(requestQueryLock) }

func (q AssumeIdle) write(w *writer) {
	w.U8(requestAssumeIdle)
	w.Node(q.Node)
	w.Text(q.RequestedBy)
}

func (q Standby) write(w *writer) {
	w.U8(requestStandby)
	w.Node(q.Node)
}

func (q EndStandby) write(w *writer) {
	w.U8(requestEndStandby)
	w.Node(q.Node)
}

func (q Disarm) write(w *writer) {
	w.U8(requestDisarm)
	w.Text(q.RequestedBy)
	w.I64(q.Until)
}

func (Arm) write(w *writer) { w.U8(requestArm) }

func (q SetAttribute) write(w *writer) {
	w.U8(requestSetAttribute)
	w.Text(q.Node)
	w.Text(q.Name)
	w.Text(q.Value)
	w.Text(string(q.Lifetime))
	w.bits(q.Delete, q.Dampened)
}

func (q Promote) write(w *writer) {
	w.U8(requestPromote)
	w.Text(q.Service)
	w.Node(q.Node)
	w.Bool(q.AcceptLoss)
	w.Text(q.RequestedBy)
}

// override writes a flag that overrides a safeguard.
func (w *writer) override(on bool) {
	if w.Version >= SafeguardsVersion {
		w.Bool(on)
	}
}

// override reads a flag that overrides a safeguard. implied is its value in the versions that lack it.
func (r *reader) override(implied bool) bool {
	if r.Version >= SafeguardsVersion {
		return r.Bool()
	}
	return implied
}

// optionalRequest writes a request that may be nil.
func (w *writer) optionalRequest(q Request) {
	if q == nil {
		w.U8(noRequest)
		return
	}
	q.write(w)
}

// optionalRequest reads a request that may be nil.
func (r *reader) optionalRequest() Request {
	kind := r.U8()
	switch kind {
	case noRequest:
		return nil
	case requestEnable:
		return Enable{Service: r.Text(), Node: r.Node(), ByDomain: r.Bool(), Lenient: r.override(true)}
	case requestStart:
		return Start{Service: r.Text(), Node: r.Node(), ByDomain: r.Bool(), Lenient: r.override(true)}
	case requestDisable:
		return Disable{Service: r.Text(), Force: r.override(false)}
	case requestStop:
		return Stop{Service: r.Text()}
	case requestRestart:
		return Restart{Service: r.Text(), Node: r.Node(), ByDomain: r.Bool(), Lenient: r.override(true)}
	case requestRelocate:
		return Relocate{Service: r.Text(), Node: r.Node(), Lenient: r.override(true)}
	case requestMigrate:
		return Migrate{Service: r.Text(), Node: r.Node(), Lenient: r.override(true)}
	case requestFailback:
		return Failback{Service: r.Text(), Node: r.Node()}
	case requestFreeze:
		return Freeze{Service: r.Text()}
	case requestUnfreeze:
		return Unfreeze{Service: r.Text()}
	case requestConvalesce:
		return Convalesce{Service: r.Text()}
	case requestLock:
		return Lock{}
	case requestUnlock:
		return Unlock{}
	case requestQueryLock:
		return QueryLock{}
	case requestAssumeIdle:
		return AssumeIdle{Node: r.Node(), RequestedBy: r.Text()}
	case requestStandby:
		return Standby{Node: r.Node()}
	case requestEndStandby:
		return EndStandby{Node: r.Node()}
	case requestDisarm:
		return Disarm{RequestedBy: r.Text(), Until: r.I64()}
	case requestArm:
		return Arm{}
	}
	switch {
	case kind == requestSetAttribute && r.Version >= RolesVersion:
		a := api.Attribute{Node: r.Text(), Name: r.Text(), Value: r.Text(), Lifetime: api.Lifetime(r.Text())}
		q := SetAttribute{Attribute: a}
		r.bits(&q.Delete, &q.Dampened)
		return q
	case kind == requestDampen && r.Version >= RolesVersion:
		return Dampen{Name: r.Text(), Seconds: r.I64()}
	case kind == requestPromote && r.Version >= RolesVersion:
		return Promote{r.Text(), r.Node(), r.Bool(), r.Text()}
	case kind == requestRefresh && r.Version >= RolesVersion:
		return Refresh{r.Text()}
	case kind == requestPreview && r.Version >= RolesVersion:
		return Preview{}
	}
	r.Fail("request %d", kind)
	return nil
}

// readRequest reads a request that must be a Q.
func readRequest[Q Request](r *reader) Q {
	q, ok := r.optionalRequest().(Q)
	if !ok {
		r.Fail("a request is missing or misplaced")
	}
	return q
}
