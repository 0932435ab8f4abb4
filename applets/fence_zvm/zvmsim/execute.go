package zvmsim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// This file carries out the SMAPI functions, and builds their answers. An image is SMAPI's word for a guest, and a
// member is one z/VM system of an SSI cluster. With pretend, a function returns its answer but changes nothing;
// injected faults use that to report work that was not done. checkSyntax has accepted the parameters of each request,
// so they are decoded here without checks. answer.arrayAt counts from 1, so 1 means an array at the start of the data.
// The zero answer is a success. A system's Switches choose a behaviour where no source says what z/VM does.

// execute carries out a request that has been admitted. withError gives a failure the output that Switches.Errors
// asks for.
func (c *Core) execute(j *job, pretend bool) answer {
	return c.withError(j, c.executeFunction(j, pretend))
}

func (c *Core) executeFunction(j *job, pretend bool) answer {
	switch j.fn.Name {
	case smapi.CheckAuthentication:
		return answer{}
	case smapi.QueryAPIFunctionalLevel:
		return answer{reason: j.conn.member.sys.Level}
	case smapi.ImageActivate:
		return c.each(j, rsSomeNotActivated, func(g *guest) (int, int) {
			return c.activate(j, g, pretend)
		})
	case smapi.ImageRecycle:
		return c.each(j, rsSomeNotRecycled, func(g *guest) (int, int) {
			return c.recycle(j, g, pretend)
		})
	case smapi.ImageDeactivate:
		text, _, _ := smapi.CutString(j.req.Params)
		ft, _ := smapi.ParseForceTime(text)
		return c.each(j, rsSomeNotDeactivated, func(g *guest) (int, int) {
			return c.deactivate(j, g, ft, pretend)
		})
	case smapi.ImageStatusQuery:
		return c.status(j)
	case smapi.ImageNameQueryDM:
		return c.directoryNames(j)
	case smapi.ImageQueryDM:
		return c.directoryEntry(j)
	case smapi.ImageQueryActivateTime:
		return c.activateTime(j)
	case smapi.ImageActiveConfigurationQuery:
		return c.configuration(j)
	case smapi.SSIQuery:
		return c.ssiQuery(j)
	case smapi.SystemInformationQuery:
		return c.systemInformation(j)
	case smapi.ImageConsoleGet:
		return c.consoleGet(j, pretend)
	case smapi.ImageMDISKLinkQuery:
		return c.diskLinks(j)
	case smapi.VMRelocateStatus:
		return c.relocations(j)
	case smapi.QueryDirectoryManagerLevelDM:
		return answer{data: smapi.AppendString(nil, "Directory manager of the simulated z/VM")}
	case smapi.QueryAsynchronousOperationDM:
		return c.operation(j)
	case smapi.ResponseRecovery:
		return c.savedResponse(j)
	case smapi.AuthorizationListAdd, smapi.AuthorizationListRemove, smapi.AuthorizationListQuery:
		return c.authorizationList(j, pretend)
	case smapi.EventSubscribe:
		return c.eventSubscribe(j, pretend)
	case smapi.EventUnsubscribe:
		return c.eventUnsubscribe(j, pretend)
	case smapi.EventStreamAdd:
		return c.eventStreamAdd(j, pretend)
	}
	return answer{ret: rcServer, reason: rsNotImplemented}
}

// directoryNames is Image_Name_Query_DM.
func (c *Core) directoryNames(j *job) answer {
	var names []string
	for _, g := range j.conn.member.sys.guests {
		if !g.def.Undefined {
			names = append(names, g.name)
		}
	}
	return answer{data: smapi.EncodeNameArray(names), arrayAt: 1}
}

// directoryEntry is Image_Query_DM.
func (c *Core) directoryEntry(j *job) answer {
	g := j.conn.member.sys.byName[smapi.Upper(j.req.Target)]
	if g == nil || g.def.Undefined {
		return answer{ret: rcDirectoryEntry, reason: rsNotDefined}
	}
	return answer{data: smapi.EncodeRecordArray(g.statements()), arrayAt: 1}
}

// systemInformation is System_Information_Query.
func (c *Core) systemInformation(j *job) answer {
	m := j.conn.member
	lines := []string{
		"SYSTEM_ID=" + m.name, "VMM_INFO=z/VM (simulated)", fmt.Sprintf("USERS=%d", c.users(m)),
		"STORAGE=64G CONFIGURED=64G RESERVED=0 STANDBY=0", "TIME=" + c.now.Format("2006-01-02 15:04:05"),
	}
	return answer{data: smapi.EncodeSystemInformation(lines)}
}

// consoleGet is Image_Console_Get.
func (c *Core) consoleGet(j *job, pretend bool) answer {
	g, _ := c.active(j)
	if g == nil {
		return answer{ret: rcError, reason: rsNotThere}
	}
	if !pretend {
		c.operatorLine(j.conn.member, "RDR FILE SENT FROM %s CON TO %s", g.name, j.requester)
	}
	return answer{}
}

// savedResponse is Response_Recovery.
func (c *Core) savedResponse(j *job) answer {
	id := binary.BigEndian.Uint32(j.req.Params)
	for _, r := range c.saved {
		if r.RequestID == id {
			return answer{ret: r.Return, reason: r.Reason, data: r.Data}
		}
	}
	return answer{ret: rcWarning, reason: rsUnknownRequest}
}

// eventSubscribe is Event_Subscribe.
func (c *Core) eventSubscribe(j *job, pretend bool) answer {
	if !pretend {
		key, _, _ := smapi.CutString(j.req.Params)
		j.conn.matchKey, j.conn.requester = smapi.Upper(key), j.requester
	}
	return answer{keepOpen: !pretend}
}

// eventUnsubscribe is Event_Unsubscribe.
func (c *Core) eventUnsubscribe(j *job, pretend bool) answer {
	if !pretend {
		c.unsubscribe(j.conn.member, j.requester)
	}
	return answer{idOnly: true}
}

// unsubscribe ends all subscriptions of a user at a member.
func (c *Core) unsubscribe(m *member, requester string) {
	for _, cn := range slices.Clone(c.subscribers) {
		if cn.member == m && cn.requester == requester {
			c.closeConn(cn.id, EndClose)
		}
	}
}

// addedEvent is the type of an event that came by Event_Stream_Add. Its data begins with the id that it was given,
// as Feilong and pysmapi read it.
const addedEvent = 1

// eventStreamAdd is Event_Stream_Add. With the id 0, which z/VM reserves, a test can play any event of CP.
func (c *Core) eventStreamAdd(j *job, pretend bool) answer {
	id, data := binary.BigEndian.Uint32(j.req.Params), j.req.Params[4:]
	e := smapi.Event{Type: addedEvent, Data: j.req.Params}
	if id == smapi.GuestEvents {
		e = smapi.Event{Type: smapi.GuestEvents, Data: data}
	}
	if !pretend {
		c.publish(j.conn.member, e, string(data))
	}
	return answer{}
}

// each calls do for the request's target, which is one guest or a list of guests. partlyFailed is the reason code if
// do fails for any guest of a list.
func (c *Core) each(j *job, partlyFailed int, do func(*guest) (ret, reason int)) answer {
	doByName := func(name string) (ret, reason int) {
		if g := j.conn.member.sys.byName[name]; g != nil {
			return do(g)
		}
		if j.fn.Name == smapi.ImageDeactivate {
			return rcImage, rsNotActive // IBM's table for this function lacks "no such image".
		}
		return rcImage, rsNoImage
	}
	list := c.images(j) // It is nil unless the target is the name of a list.
	if list != nil {
		var failing []smapi.Failing
		for _, name := range list {
			if ret, reason := doByName(name); ret != rcOK {
				failing = append(failing, smapi.Failing{Name: name, Return: ret, Reason: reason})
			}
		}
		if len(failing) > 0 {
			return answer{ret: rcImage, reason: partlyFailed}.withCounts(len(list), failing)
		}
		return answer{}.withCounts(len(list), nil)
	}
	name := smapi.Upper(j.req.Target)
	if len(name) > smapi.MaxNameLength {
		return answer{ret: rcImage, reason: rsNoList} // Only a list can have so long a name.
	}
	ret, reason := doByName(name)
	a := answer{ret: ret, reason: reason}
	if ret == rcOK {
		return a // A success for one guest has no counters, as recorded of Image_Activate on z/VM 7.1.
	}
	return a.withCounts(1, []smapi.Failing{{Name: name, Return: ret, Reason: reason}})
}

// withCounts adds the output of a function on total guests: how many succeeded and failed, and the array of failures.
func (a answer) withCounts(total int, failing []smapi.Failing) answer {
	const countersSize = 8
	a.data = smapi.EncodeImageCounts(total-len(failing), len(failing), failing)
	a.arrayAt = countersSize + 1
	return a
}

// visible reports whether Image_Status_Query at m shows g as active.
func (c *Core) visible(m *member, g *guest) bool {
	sw := &g.sys.Switches
	if g.member != m && !sw.ElsewhereVisible {
		return false
	}
	if g.state == Starting {
		return sw.StartingIsActive
	}
	return g.running()
}

// status is Image_Status_Query.
func (c *Core) status(j *job) answer {
	m := j.conn.member
	name := smapi.Upper(j.req.Target)
	var names []string
	add := func(g *guest) {
		if g != nil && c.visible(m, g) {
			names = append(names, g.name)
		}
	}
	list := c.images(j)
	switch {
	case name == "*":
		for _, g := range m.sys.guests {
			if !m.sys.Switches.StatusStarFilters || m.auth.allows(j.requester, j.fn.Name, g.name) {
				add(g)
			}
		}
		if len(names) == 0 {
			return answer{reason: rsEmpty, data: smapi.EncodeNameArray(nil), arrayAt: 1}
		}
	case list != nil:
		for _, n := range list {
			add(m.sys.byName[n])
		}
	default:
		add(m.sys.byName[name])
	}
	if len(names) > 0 {
		return answer{data: smapi.EncodeNameArray(names), arrayAt: 1}
	}
	a := answer{reason: rsInactive}
	if m.sys.Switches.InactiveArray {
		a.data, a.arrayAt = smapi.EncodeNameArray(nil), 1
	}
	return a
}

// active returns the guest that the request names, if it is active at the member. Otherwise it returns nil and the
// usual error answer, which functions with codes of their own discard.
func (c *Core) active(j *job) (*guest, answer) {
	g := j.conn.member.sys.byName[smapi.Upper(j.req.Target)]
	if g == nil || !c.visible(j.conn.member, g) {
		return nil, answer{ret: rcImage, reason: rsNotActive}
	}
	return g, answer{}
}

// activateTime is Image_Query_Activate_Time.
func (c *Core) activateTime(j *job) answer {
	g, a := c.active(j)
	if g == nil {
		return a
	}
	layouts := [...]string{"01/02/06", "01/02/2006", "06-01-02", "2006-01-02", "02/01/06"}
	layout := layouts[j.req.Params[0]-1] // The only parameter is the number of a date format, from 1 to 5.
	t := smapi.ActivateTime{Image: g.name, Date: g.since.Format(layout), Time: g.since.Format(time.TimeOnly)}
	return answer{data: smapi.EncodeActivateTime(t)}
}

// configuration is Image_Active_Configuration_Query: a guest of 2 GB with two
// processors, a console and one disk.
func (c *Core) configuration(j *job) answer {
	g, a := c.active(j)
	if g == nil {
		return a
	}
	config := smapi.ImageConfiguration{
		Memory: 2, MemoryUnit: smapi.GiB, ShareType: smapi.ShareRelative, Share: "100", CPUCount: 2,
		CPUs: []smapi.CPU{{ID: "FF00012345678900", State: smapi.CPUBase},
			{Number: 1, ID: "FF00012345678901", State: smapi.CPUActive}},
	}
	// Without devices, the output ends with the length of their array.
	at := len(smapi.EncodeImageConfiguration(config)) - 4
	config.Devices = []smapi.Device{{Type: smapi.DeviceConsole, Address: "0009"},
		{Type: smapi.DeviceDASD, Address: "0150"}}
	return answer{data: smapi.EncodeImageConfiguration(config), arrayAt: at + 1}
}

// statements are the directory statements of a guest.
func (g *guest) statements() []string {
	if g.def.Directory != nil {
		return g.def.Directory
	}
	return []string{
		"USER " + g.name + " XXXXXXXX 2G 4G G",
		"   IPL 150",
		"   MACHINE ESA 2",
		"   CONSOLE 0009 3215 T",
		"   MDISK 0150 3390 0001 10016 LX0150 MR",
	}
}

// ssiQuery is SSI_Query.
func (c *Core) ssiQuery(j *job) answer {
	s := j.conn.member.sys
	if !s.ssi() {
		return answer{ret: rcWarning, reason: rsNotInSSI}
	}
	out := smapi.SSI{Name: s.Name, Mode: "Stable", CrossSystemTimeouts: "Enabled", PDR: "SSIPDR_on_EC30"}
	beat := c.now.Format("01/02/2006_15:04:05")
	for _, m := range s.members {
		line := smapi.SSIMember{
			Slot: m.slot, System: m.name, State: "Joined", PDRHeartbeat: beat, ReceivedHeartbeat: beat,
		}
		switch m.state {
		case MemberDown:
			line = smapi.SSIMember{Slot: m.slot, System: m.name, State: "Down"}
		case MemberIsolated:
			line.State, out.Mode = "Isolated", "Safe"
		case MemberCrashed:
			line.State, out.Mode = "Unknown", "Safe"
		}
		out.Members = append(out.Members, line)
	}
	for slot := len(s.members) + 1; slot <= usualSlots; slot++ {
		out.Members = append(out.Members, smapi.SSIMember{Slot: slot, System: smapi.FreeSlot, State: "Available"})
	}
	return answer{data: smapi.EncodeSSI(out)}
}

// diskLinks is Image_MDISK_Link_Query: who uses a minidisk of an active guest,
// by the directory statements of all guests that are active.
func (c *Core) diskLinks(j *job) answer {
	g, _ := c.active(j)
	if g == nil {
		return answer{ret: rcError, reason: rsOwnerNotActive}
	}
	disks, at := g.disks(), address(keyword(j.req.Params, "vdev"))
	i := slices.IndexFunc(disks, func(d disk) bool { return d.at == at })
	if i < 0 {
		return answer{ret: rcError, reason: rsNotThere}
	}
	var links []smapi.DiskLink
	for _, user := range g.sys.guests {
		for _, d := range user.disks() {
			sameDisk := d.owner == disks[i].owner && d.ownerAt == disks[i].ownerAt
			if user.running() && sameDisk {
				links = append(links,
					smapi.DiskLink{System: user.member.name, User: user.name, Device: d.at, Mode: d.mode})
			}
		}
	}
	return answer{data: smapi.EncodeDiskLinks(links), arrayAt: 1}
}

// disk is a minidisk. ownerAt is its device address at its owner, and at is that at the guest that uses it.
type disk struct{ owner, ownerAt, at, mode string }

// disks reads the statements "MDISK ADDRESS ... MODE" and "LINK OWNER ADDRESS ADDRESS MODE".
func (g *guest) disks() (out []disk) {
	for _, s := range g.statements() {
		w := strings.Fields(smapi.Upper(s))
		mode := "READ"
		if len(w) > 0 && strings.ContainsAny(w[len(w)-1], "WM") {
			mode = "WRITE"
		}
		switch {
		case len(w) > 2 && w[0] == "MDISK":
			out = append(out, disk{g.name, address(w[1]), address(w[1]), mode})
		case len(w) > 4 && w[0] == "LINK":
			out = append(out, disk{w[1], address(w[2]), address(w[3]), mode})
		}
	}
	return out
}

// address brings a device address to four digits.
func address(s string) string { return fmt.Sprintf("%04s", s) }

// relocations is VMRELOCATE_Status.
func (c *Core) relocations(j *job) answer {
	which := keyword(j.req.Params, "status_target")
	m := j.conn.member
	var list []smapi.Relocation
	for _, g := range m.sys.guests {
		user, one := strings.CutPrefix(which, "USER ")
		switch {
		case g.moveTo == nil: // It is not being relocated.
			continue
		case one && user != g.name:
			continue
		case which == "INCOMING" && g.moveTo != m:
			continue
		case which == "OUTGOING" && g.member != m:
			continue
		}
		elapsed := c.now.Sub(g.moveBegan)
		list = append(list, smapi.Relocation{
			Guest: g.name, From: g.member.name, To: g.moveTo.name, By: operatorName,
			Elapsed: time.Time{}.Add(elapsed).Format(time.TimeOnly), Status: "MOVING_MEMORY",
		})
	}
	if len(list) == 0 {
		return answer{ret: rcWarning, reason: rsNoRelocation}
	}
	return answer{data: smapi.EncodeRelocations(list)}
}

// operation is Query_Asynchronous_Operation_DM.
func (c *Core) operation(j *job) answer {
	id := binary.BigEndian.Uint32(j.req.Params)
	for _, o := range c.ops {
		if o.id != id {
			continue
		}
		switch {
		case !o.done:
			return answer{reason: rsOperationRunning}
		case o.failed:
			return answer{reason: rsOperationFailed}
		default:
			return answer{reason: rsOperationDone}
		}
	}
	return answer{ret: rcWarning, reason: rsUnknownRequest}
}

// authorizationList is Authorization_List_Add, _Remove and _Query. The target
// is the requester whom the entry is about.
func (c *Core) authorizationList(j *job, pretend bool) answer {
	auth := &j.conn.member.auth
	forID, rest, _ := smapi.CutString(j.req.Params)
	function, _, _ := smapi.CutString(rest)
	e := Entry{smapi.Upper(j.req.Target), smapi.Upper(forID), smapi.Upper(function)}
	switch j.fn.Name {
	case smapi.AuthorizationListAdd:
		if slices.Contains(auth.entries, e) {
			return answer{ret: rcEntryExists}
		}
		if !pretend {
			auth.entries = append(auth.entries, e)
		}
	case smapi.AuthorizationListRemove:
		i := slices.Index(auth.entries, e)
		if i < 0 {
			return answer{ret: rcNoEntry}
		}
		if !pretend {
			auth.entries = slices.Delete(auth.entries, i, i+1)
		}
	default: // Authorization_List_Query
		b := smapi.AppendInt4(nil, 0) // This is the length of the array, which is filled in below.
		for _, have := range auth.entries {
			selected := wildcard(e.Requester, have.Requester) && wildcard(e.Target, have.Target) &&
				wildcard(e.Function, have.Function)
			if selected {
				b = appendGrant(b, auth, have)
			}
		}
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
		return answer{data: b, arrayAt: 1}
	}
	return answer{}
}

// wildcard compares a name of a query with one of an entry; ALL and "*" ask
// for any.
func wildcard(ask, have string) bool { return ask == allWord || ask == "*" || ask == have }

// appendGrant appends one structure of Authorization_List_Query: its length,
// and three times a string with a byte that is 1 for the name of a list.
func appendGrant(dst []byte, auth *authority, e Entry) []byte {
	start := len(dst)
	dst = smapi.AppendInt4(dst, 0)
	for i, name := range []string{e.Requester, e.Target, e.Function} {
		dst = smapi.AppendString(dst, name)
		lookup := auth.list
		if i == 2 { // Lists of functions are looked up differently from lists of guests.
			lookup = auth.functionList
		}
		flag := byte(0)
		if _, ok := lookup(name); ok {
			flag = 1
		}
		dst = append(dst, flag)
	}
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}
