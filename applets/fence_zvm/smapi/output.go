// This file encodes and decodes the output of SMAPI's functions. An image is SMAPI's word for a guest.
//
// Integers have four bytes and are big-endian. A string or a block begins with its length. A decoder takes such fields
// off the front of its bytes. It keeps its first error and returns zero values from then on, so one check after the
// last field is enough.

package smapi

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// int4Size is the size of an integer, and so of the length before a string or a block.
const int4Size = 4

// Failing is one image of a list for which a function failed.
type Failing struct {
	Name           string
	Return, Reason int
}

// EncodeNameArray encodes the output of Image_Status_Query and
// Image_Name_Query_DM: the total length in bytes and then each name.
func EncodeNameArray(names []string) []byte {
	b := AppendInt4(nil, 0)
	for _, n := range names {
		b = AppendString(b, n)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-int4Size))
	return b
}

// DecodeNameArray decodes a name array. No data is an empty array; bytes after
// the array are skipped. With an error, which is an ErrMalformed, the names
// before the fault are returned.
func DecodeNameArray(data []byte) ([]string, error) {
	var names []string
	err := decodeArray(data, "name array", func(d *decoder) {
		if name := d.str(); d.err == nil {
			names = append(names, name)
		}
	})
	return names, err
}

// decodeArray calls entry until the array at the front of data is used up.
func decodeArray(data []byte, what string, entry func(d *decoder)) error {
	if len(data) == 0 {
		return nil
	}
	outer := decoder{b: data}
	d := decoder{b: outer.block(), err: outer.err}
	for n := 1; len(d.b) > 0 && d.err == nil; n++ {
		entry(&d)
		if d.err != nil {
			return fmt.Errorf("%s, entry %d: %w", what, n, d.err)
		}
	}
	if d.err != nil {
		return fmt.Errorf("%s: %w", what, d.err)
	}
	return nil
}

// EncodeImageCounts encodes the output of Image_Activate, Image_Deactivate and
// Image_Recycle: how many images it was done for, how many not, and which.
func EncodeImageCounts(done, notDone int, failing []Failing) []byte {
	b := AppendInt4(nil, uint32(done))
	b = AppendInt4(b, uint32(notDone))
	return append(b, encodeFailingArray(failing)...)
}

// encodeFailingArray encodes the total length in bytes and then each entry:
// its length, the name, the return and the reason code.
func encodeFailingArray(failing []Failing) []byte {
	b := AppendInt4(nil, 0)
	for _, f := range failing {
		b = AppendInt4(b, uint32(int4Size+len(f.Name)+2*int4Size))
		b = AppendString(b, f.Name)
		b = AppendInt4(b, uint32(int32(f.Return)))
		b = AppendInt4(b, uint32(int32(f.Reason)))
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-int4Size))
	return b
}

// ImageCounts is the output of Image_Activate, Image_Deactivate and
// Image_Recycle.
type ImageCounts struct {
	Done, NotDone int
	Failing       []Failing
}

// DecodeImageCounts decodes what EncodeImageCounts makes. No data is zero
// counts. Fields that a newer server adds to an entry and bytes after the
// array are skipped. With an error, which is an ErrMalformed, what stands
// before the fault is returned.
func DecodeImageCounts(data []byte) (ImageCounts, error) {
	var c ImageCounts
	if len(data) == 0 {
		return c, nil
	}
	d := decoder{b: data}
	c.Done, c.NotDone = int(int32(d.int4())), int(int32(d.int4()))
	if d.err != nil {
		return ImageCounts{}, fmt.Errorf("image counts: %w", d.err)
	}
	err := decodeArray(d.b, "failing array", func(array *decoder) {
		entry := decoder{b: array.block(), err: array.err}
		f := Failing{Name: entry.str(), Return: int(int32(entry.int4())), Reason: int(int32(entry.int4()))}
		array.err = entry.err
		if array.err == nil {
			c.Failing = append(c.Failing, f)
		}
	})
	return c, err
}

// recordSize is the size of a record of Image_Query_DM, as seen on a z/VM 7.1:
// columns 1 to 72 of a punched card, whose last eight columns held its number.
const recordSize = 72

// EncodeRecordArray encodes the output of Image_Query_DM: the total length in
// bytes and then each record with its length, padded with blanks.
func EncodeRecordArray(records []string) []byte {
	padded := make([]string, len(records))
	for i, r := range records {
		padded[i] = fmt.Sprintf("%-*.*s", recordSize, recordSize, r)
	}
	return EncodeNameArray(padded)
}

// DecodeRecordArray decodes the statements of a directory entry, whose
// trailing blanks are dropped. Errors are as those of DecodeNameArray.
func DecodeRecordArray(data []byte) ([]string, error) {
	records, err := DecodeNameArray(data)
	for i, r := range records {
		records[i] = strings.TrimRight(r, " ")
	}
	return records, err
}

// DateYYYYMMDD asks Image_Query_Activate_Time for a date with the year first.
const DateYYYYMMDD = 4

// ActivateTime is the output of Image_Query_Activate_Time: when the image was
// logged on, by the system's own clock and zone.
type ActivateTime struct {
	Image string
	// Date is in the format asked for, Time is hh:mm:ss.
	Date, Time string
}

// EncodeActivateTime encodes three strings.
func EncodeActivateTime(a ActivateTime) []byte {
	return AppendString(AppendString(AppendString(nil, a.Image), a.Date), a.Time)
}

// DecodeActivateTime decodes what EncodeActivateTime makes; bytes after it are
// skipped.
func DecodeActivateTime(data []byte) (ActivateTime, error) {
	d := decoder{b: data}
	a := ActivateTime{d.str(), d.str(), d.str()}
	if d.err != nil {
		return ActivateTime{}, fmt.Errorf("activate time: %w", d.err)
	}
	return a, nil
}

// ImageConfiguration is the output of Image_Active_Configuration_Query.
type ImageConfiguration struct {
	// Memory is a number of MemoryUnit.
	Memory     uint32
	MemoryUnit MemoryUnit
	ShareType  ShareType
	// Share is a number, of per cent if ShareType is ShareAbsolute.
	Share   string
	CPUs    []CPU
	Devices []Device
	// CPUCount is the number of processors by the server's own count.
	CPUCount uint32
}

// MemoryUnit is the unit of a memory size.
type MemoryUnit byte

// The units of memory sizes.
const (
	KiB MemoryUnit = 1 + iota
	MiB
	GiB
)

// String returns "K", "M" or "G".
func (u MemoryUnit) String() string { return nth(byte(u), "K", "M", "G") }

// ShareType is how an image's share of the processors is counted.
type ShareType byte

// The types of shares.
const (
	ShareRelative ShareType = 1 + iota
	ShareAbsolute
)

// String returns "relative" or "absolute".
func (s ShareType) String() string { return nth(byte(s), "relative", "absolute") }

// CPU is a virtual processor.
type CPU struct {
	Number uint32
	// ID is what STORE CPU ID gives, in hexadecimal.
	ID    string
	State CPUState
}

// CPUState is the state of a virtual processor.
type CPUState byte

// The states of virtual processors.
const (
	CPUBase CPUState = 1 + iota
	CPUStopped
	CPUCheckStopped
	CPUActive
)

// String returns "base", "stopped", "check-stopped" or "active".
func (s CPUState) String() string { return nth(byte(s), "base", "stopped", "check-stopped", "active") }

// Device is a virtual device.
type Device struct {
	Type    DeviceType
	Address string
}

// DeviceType is the kind of a virtual device.
type DeviceType byte

// The kinds of virtual devices.
const (
	DeviceConsole DeviceType = 1 + iota
	DeviceReader
	DevicePunch
	DevicePrinter
	DeviceDASD
)

// String returns "console", "reader", "punch", "printer" or "dasd".
func (d DeviceType) String() string {
	return nth(byte(d), "console", "reader", "punch", "printer", "dasd")
}

// nth returns the n-th name, counted from 1, or the number itself.
func nth(n byte, names ...string) string {
	if n >= 1 && int(n) <= len(names) {
		return names[n-1]
	}
	return strconv.Itoa(int(n))
}

// EncodeImageConfiguration encodes memory size, unit, share type, share, the
// number of processors and the two arrays, whose entries have lengths.
func EncodeImageConfiguration(c ImageConfiguration) []byte {
	b := AppendInt4(nil, c.Memory)
	b = append(b, byte(c.MemoryUnit), byte(c.ShareType))
	b = AppendString(b, c.Share)
	b = AppendInt4(b, c.CPUCount)
	var entries []byte
	for _, p := range c.CPUs {
		entries = AppendInt4(entries, uint32(2*int4Size+len(p.ID)+1))
		entries = AppendString(AppendInt4(entries, p.Number), p.ID)
		entries = append(entries, byte(p.State))
	}
	b = append(AppendInt4(b, uint32(len(entries))), entries...)
	entries = entries[:0]
	for _, v := range c.Devices {
		entries = AppendInt4(entries, uint32(1+int4Size+len(v.Address)))
		entries = AppendString(append(entries, byte(v.Type)), v.Address)
	}
	return append(AppendInt4(b, uint32(len(entries))), entries...)
}

// DecodeImageConfiguration decodes what EncodeImageConfiguration makes. Fields
// added to an entry and bytes after the arrays are skipped.
func DecodeImageConfiguration(data []byte) (ImageConfiguration, error) {
	d := decoder{b: data}
	c := ImageConfiguration{
		Memory: d.int4(), MemoryUnit: MemoryUnit(d.int1()), ShareType: ShareType(d.int1()),
		Share: d.str(), CPUCount: d.int4(),
	}
	cpus, devices := d.block(), d.block()
	if d.err != nil {
		return ImageConfiguration{}, fmt.Errorf("image configuration: %w", d.err)
	}
	// Each entry's decoder inherits the error of the array, so a broken length ends the loop too.
	for array := (decoder{b: cpus}); len(array.b) > 0; {
		e := decoder{b: array.block(), err: array.err}
		c.CPUs = append(c.CPUs, CPU{Number: e.int4(), ID: e.str(), State: CPUState(e.int1())})
		if e.err != nil {
			return ImageConfiguration{}, fmt.Errorf("processor %d of an image configuration: %w", len(c.CPUs), e.err)
		}
	}
	for array := (decoder{b: devices}); len(array.b) > 0; {
		e := decoder{b: array.block(), err: array.err}
		c.Devices = append(c.Devices, Device{Type: DeviceType(e.int1()), Address: e.str()})
		if e.err != nil {
			return ImageConfiguration{}, fmt.Errorf("device %d of an image configuration: %w", len(c.Devices), e.err)
		}
	}
	return c, nil
}

// SSI is the output of SSI_Query: the single-system image cluster of the
// server's system.
type SSI struct {
	Name string `json:"name"`
	// Mode is "Stable", "Influx" or "Safe" as z/VM writes it.
	Mode string `json:"mode"`
	// CrossSystemTimeouts is "Enabled" or "Disabled".
	CrossSystemTimeouts string `json:"cross_system_timeouts"`
	// PDR is where the persistent data record is: VOLUME_on_DEVICE.
	PDR     string      `json:"pdr"`
	Members []SSIMember `json:"members"`
}

// SSIMember is a member system of an SSI cluster.
type SSIMember struct {
	// Slot is 1 to 8.
	Slot   int    `json:"slot"`
	System string `json:"system"`
	// State is "Joined", "Joining", "Leaving", "Down", "Isolated",
	// "Suspended" or "Unknown" as z/VM writes it.
	State string `json:"state"`
	// PDRHeartbeat and ReceivedHeartbeat are mm/dd/yyyy_hh:mm:ss, or another
	// text where there is none.
	PDRHeartbeat      string `json:"pdr_heartbeat,omitempty"`
	ReceivedHeartbeat string `json:"received_heartbeat,omitempty"`
}

// SystemNames lists the members for a message, with commas between them.
func SystemNames(members []SSIMember) string {
	var names []string
	for _, m := range members {
		names = append(names, m.System)
	}
	return strings.Join(names, ", ")
}

// EncodeSSI encodes the strings of an SSI, each ended by a zero byte; a member
// is one string of five words, or of three without heartbeats.
func EncodeSSI(s SSI) []byte {
	var b []byte
	for _, text := range []string{s.Name, s.Mode, s.CrossSystemTimeouts, s.PDR} {
		b = append(append(b, text...), 0)
	}
	for _, m := range s.Members {
		line := fmt.Sprintf("%d %s %s %s %s", m.Slot, m.System, m.State, m.PDRHeartbeat, m.ReceivedHeartbeat)
		b = append(append(b, strings.TrimRight(line, " ")...), 0)
	}
	return b
}

// DecodeSSI decodes what EncodeSSI makes. A member may lack its heartbeats. z/VM lists
// all its slots; the free ones are left out.
func DecodeSSI(data []byte) (SSI, error) {
	fields := splitZero(data)
	if len(fields) < 4 {
		return SSI{}, fmt.Errorf("%w: SSI with %d strings, expected at least 4", ErrMalformed, len(fields))
	}
	s := SSI{Name: fields[0], Mode: fields[1], CrossSystemTimeouts: fields[2], PDR: fields[3]}
	for _, text := range fields[4:] {
		words := strings.Fields(text)
		if len(words) < 3 {
			return SSI{}, fmt.Errorf("%w: SSI member %q has no state", ErrMalformed, text)
		}
		slot, err := strconv.ParseUint(words[0], 10, 8)
		if err != nil {
			return SSI{}, fmt.Errorf("%w: SSI member %q has no slot number", ErrMalformed, text)
		}
		words = append(words, "", "") // The two heartbeats may be missing.
		m := SSIMember{
			Slot: int(slot), System: words[1], State: words[2], PDRHeartbeat: words[3], ReceivedHeartbeat: words[4],
		}
		if !m.free() {
			s.Members = append(s.Members, m)
		}
	}
	return s, nil
}

// DiskLink is a user of a minidisk, as Image_MDISK_Link_Query gives it.
type DiskLink struct {
	// System and User are who uses it, Device is its address there.
	System string `json:"system"`
	User   string `json:"user"`
	Device string `json:"device"`
	// Mode is "READ" or "WRITE".
	Mode string `json:"mode"`
}

// EncodeDiskLinks encodes the total length in bytes, and each link as a string
// of four words that is ended by a zero byte.
func EncodeDiskLinks(links []DiskLink) []byte {
	b := AppendInt4(nil, 0)
	for _, l := range links {
		b = fmt.Appendf(b, "%s %s %s %s\x00", l.System, l.User, l.Device, l.Mode)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-int4Size))
	return b
}

// DecodeDiskLinks decodes what EncodeDiskLinks makes.
func DecodeDiskLinks(data []byte) ([]DiskLink, error) {
	if len(data) == 0 {
		return nil, nil
	}
	text, _, err := CutString(data)
	if err != nil {
		return nil, fmt.Errorf("links of a disk: %w", err)
	}
	var links []DiskLink
	for _, line := range splitZero([]byte(text)) {
		w := strings.Fields(line)
		if len(w) < 4 {
			return links, fmt.Errorf("%w: link %q does not have four words", ErrMalformed, line)
		}
		links = append(links, DiskLink{System: w[0], User: w[1], Device: w[2], Mode: w[3]})
	}
	return links, nil
}

// WithoutLink returns the guests that use none of the links: those that lack a
// disk which all nodes of a cluster need, such as the quorum disk.
func WithoutLink(links []DiskLink, guests []string) []string {
	var missing []string
	for _, g := range guests {
		if !slices.ContainsFunc(links, func(l DiskLink) bool { return l.User == Upper(g) }) {
			missing = append(missing, Upper(g))
		}
	}
	return missing
}

// Relocation is a guest on its way from one member of an SSI cluster to
// another, as VMRELOCATE_Status gives it.
type Relocation struct {
	Guest string `json:"guest"`
	From  string `json:"from"`
	To    string `json:"to"`
	// By is who began it, Elapsed how long ago, as hh:mm:ss.
	By      string `json:"by"`
	Elapsed string `json:"elapsed"`
	// Status is how far it is; it may be missing.
	Status string `json:"status,omitempty"`
}

// EncodeRelocations encodes each relocation as a string of six words that is
// ended by a zero byte.
func EncodeRelocations(list []Relocation) []byte {
	var b []byte
	for _, r := range list {
		b = fmt.Appendf(b, "%s %s %s %s %s %s\x00", r.Guest, r.From, r.To, r.By, r.Elapsed, r.Status)
	}
	return b
}

// DecodeRelocations decodes what EncodeRelocations makes.
func DecodeRelocations(data []byte) ([]Relocation, error) {
	var list []Relocation
	for _, line := range splitZero(data) {
		w := strings.Fields(line)
		if len(w) < 5 {
			return list, fmt.Errorf("%w: relocation %q does not have five words", ErrMalformed, line)
		}
		w = append(w, "") // The status may be missing.
		list = append(list, Relocation{Guest: w[0], From: w[1], To: w[2], By: w[3], Elapsed: w[4], Status: w[5]})
	}
	return list, nil
}

// splitZero splits strings that each end with a zero byte; the last one may
// lack it.
func splitZero(data []byte) []string {
	text := strings.TrimSuffix(string(data), "\x00")
	if text == "" {
		return nil
	}
	return strings.Split(text, "\x00")
}

// EncodeSystemInformation encodes the output of System_Information_Query: the
// total length, and lines that each end with a zero byte.
func EncodeSystemInformation(lines []string) []byte {
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(l + "\x00")
	}
	return AppendString(nil, b.String())
}
