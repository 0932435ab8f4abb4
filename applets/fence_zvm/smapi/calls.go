// This file has a method for each SMAPI function that haobox uses. "Image" is SMAPI's word for a guest. Each request
// has a "target", which is the image that it is about. An SSI cluster is a group of z/VM systems, its "members".

package smapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Power is the state of an image.
type Power int

const (
	// PowerUnknown means that the state could not be found out. It must never be taken for off.
	PowerUnknown Power = iota
	// PowerOn means that the image is active.
	PowerOn
	// PowerOff means that the server says that the image is not active. It says so too
	// of a name that is not in its directory, and of an image that is active
	// on another member of its SSI cluster.
	PowerOff
	// PowerGoingOff means that the image is active and its logoff is pending.
	PowerGoingOff
)

// String returns "unknown", "on", "off" or "going off".
func (p Power) String() string {
	switch p {
	case PowerOn:
		return "on"
	case PowerOff:
		return "off"
	case PowerGoingOff:
		return "going off"
	}
	return "unknown"
}

// ImageResult is the answer of Image_Activate, Image_Deactivate and
// Image_Recycle.
type ImageResult struct {
	RequestID      uint32
	Return, Reason int
	ImageCounts
}

// The answers that this file does not treat as errors.
var (
	errLogoffPending = &ResultError{Return: 200, Reason: 16}
	errNoRelocation  = &ResultError{Return: 4, Reason: 3001}
)

// The reason codes of an Image_Status_Query that has succeeded.
const (
	reasonActive   = 0
	reasonInactive = 12
)

// call does one request and turns any return code but 0 into a *ResultError.
// The response is returned with that error too.
func (c *Client) call(ctx context.Context, function, target string, params []byte) (Response, error) {
	resp, err := c.Do(ctx, Request{Function: function, Target: target, Params: params})
	if err != nil || resp.Return == 0 {
		return resp, err
	}
	return resp, &ResultError{Function: function, Return: resp.Return, Reason: resp.Reason}
}

// malformed is the error of an answer that says success and cannot be read.
func malformed(function, target string, err error) error {
	return &TransportError{Function: function, Target: Upper(target), Kind: ErrProtocol, Err: err}
}

// self returns the target for a function that asks about no image. That is the user ID of this client, if known.
func (c *Client) self() string { return cmp.Or(c.User, c.Self, "ALL") }

// ImageStatus asks whether one image is active. The errors are a *ResultError
// or a *TransportError, and the state is then PowerUnknown. An answer that
// contradicts itself is an ErrProtocol.
func (c *Client) ImageStatus(ctx context.Context, target string) (Power, error) {
	resp, err := c.call(ctx, ImageStatusQuery, target, nil)
	switch {
	case errors.Is(err, errLogoffPending):
		return PowerGoingOff, nil
	case err != nil:
		return PowerUnknown, err
	}
	names, err := DecodeNameArray(resp.Data)
	if err != nil {
		return PowerUnknown, malformed(ImageStatusQuery, target, err)
	}
	listed := slices.ContainsFunc(names, func(n string) bool { return trimName(n) == Upper(target) })
	// A server may leave the list empty for an active image.
	omitted := !listed && len(names) > 0
	switch {
	case resp.Reason == reasonActive && !omitted:
		return PowerOn, nil
	case resp.Reason == reasonInactive && !listed:
		return PowerOff, nil
	}
	return PowerUnknown, malformed(ImageStatusQuery, target,
		fmt.Errorf("reason code %d contradicts the list of active images %q", resp.Reason, names))
}

// trimName makes a name from the wire comparable.
func trimName(s string) string { return Upper(strings.TrimRight(s, " ")) }

// ActiveImages lists the active images, in the server's order. With an
// ErrProtocol the names before the fault are returned.
func (c *Client) ActiveImages(ctx context.Context) ([]string, error) {
	return callAndDecode(ctx, c, ImageStatusQuery, "*", nil, decodeNames)
}

// DirectoryNames lists all images of the user directory, in the server's
// order. With an ErrProtocol the names before the fault are returned.
func (c *Client) DirectoryNames(ctx context.Context) ([]string, error) {
	return callAndDecode(ctx, c, ImageNameQueryDM, c.self(), nil, decodeNames)
}

// Images returns the sorted names of all images that are in the user directory or active, and the active ones.
func (c *Client) Images(ctx context.Context) (all, active []string, err error) {
	all, err = c.DirectoryNames(ctx)
	if err != nil {
		return nil, nil, err
	}
	active, err = c.ActiveImages(ctx)
	if err != nil {
		return nil, nil, err
	}
	all = append(all, active...)
	slices.Sort(all)
	return slices.Compact(all), active, nil
}

// decodeNames decodes a name array and normalises the names.
func decodeNames(data []byte) ([]string, error) {
	names, err := DecodeNameArray(data)
	for i := range names {
		names[i] = trimName(names[i])
	}
	return names, err
}

// ImageActivate logs an image on, or all images of a list. Success means that
// it was accepted.
func (c *Client) ImageActivate(ctx context.Context, target string) (ImageResult, error) {
	return c.image(ctx, ImageActivate, target, nil)
}

// ImageDeactivate logs an image off, or all images of a list. forceTime is ""
// for the system's shutdown time, Immediate, "WITHIN n" or "BY hh:mm". Success
// means that it was accepted, not that the image is off; the reason code may
// then be a number of seconds.
func (c *Client) ImageDeactivate(ctx context.Context, target, forceTime string) (ImageResult, error) {
	return c.image(ctx, ImageDeactivate, target, AppendString(nil, forceTime))
}

// ImageRecycle logs an image off and on again, or all images of a list.
// Success means that it was accepted.
func (c *Client) ImageRecycle(ctx context.Context, target string) (ImageResult, error) {
	return c.image(ctx, ImageRecycle, target, nil)
}

// image calls Image_Activate, Image_Deactivate or Image_Recycle. With a *ResultError the counts are returned as far as
// the server gave any: an error may come without them or with other data.
func (c *Client) image(ctx context.Context, function, target string, params []byte) (ImageResult, error) {
	resp, err := c.call(ctx, function, target, params)
	res := ImageResult{RequestID: resp.RequestID, Return: resp.Return, Reason: resp.Reason}
	var refusal *ResultError
	if err != nil && !errors.As(err, &refusal) {
		return res, err
	}
	counts, decodeErr := DecodeImageCounts(resp.Data)
	switch {
	case decodeErr == nil:
		res.ImageCounts = counts
	case err == nil: // Only a successful answer must have the counts.
		return res, malformed(function, target, decodeErr)
	}
	return res, err
}

// CheckAuthentication asks whether the server accepts the user and password.
func (c *Client) CheckAuthentication(ctx context.Context) error {
	_, err := c.call(ctx, CheckAuthentication, "", nil)
	return err
}

// FunctionalLevel returns the level of the API: 0 for z/VM 5.3, 540, 610 and
// so on.
func (c *Client) FunctionalLevel(ctx context.Context) (int, error) {
	resp, err := c.call(ctx, QueryAPIFunctionalLevel, c.self(), nil)
	if err != nil {
		return 0, err
	}
	return resp.Reason, nil // This function returns its result as the reason code.
}

// LevelName returns the release of z/VM that a functional level stands for: "z/VM 6.1" for 610.
func LevelName(level int) string {
	if level == 0 {
		return "z/VM 5.3"
	}
	return fmt.Sprintf("z/VM %d.%d", level/100, level/10%10)
}

// DirectoryEntry returns the statements of an image's directory entry.
func (c *Client) DirectoryEntry(ctx context.Context, target string) ([]string, error) {
	return callAndDecode(ctx, c, ImageQueryDM, target, nil, DecodeRecordArray)
}

// ActiveConfiguration asks for memory, processors and devices of an active
// image.
func (c *Client) ActiveConfiguration(ctx context.Context, target string) (ImageConfiguration, error) {
	return callAndDecode(ctx, c, ImageActiveConfigurationQuery, target, nil, DecodeImageConfiguration)
}

// SSI asks for the state of the SSI cluster. A system that is in none answers
// with return code 4, reason code 3008.
func (c *Client) SSI(ctx context.Context) (SSI, error) {
	return callAndDecode(ctx, c, SSIQuery, "ALL", nil, DecodeSSI)
}

// DiskLinks asks who uses a minidisk: the disk with the address device of an
// active image. The answer covers all members of an SSI cluster.
func (c *Client) DiskLinks(ctx context.Context, target, device string) ([]DiskLink, error) {
	return callAndDecode(ctx, c, ImageMDISKLinkQuery, target, []byte("vdev="+Upper(device)+"\x00"), DecodeDiskLinks)
}

// Relocations asks which guests are on their way to another member of the SSI
// cluster. target is one of them, or "" for all.
func (c *Client) Relocations(ctx context.Context, target string) ([]Relocation, error) {
	which := "ALL"
	if target != "" {
		which = "USER " + Upper(target)
	}
	list, err := callAndDecode(ctx, c, VMRelocateStatus, c.self(), []byte("status_target="+which+"\x00"),
		DecodeRelocations)
	if errors.Is(err, errNoRelocation) {
		return nil, nil
	}
	return list, err
}

// ConsoleGet sends the console output of an active image so far to the reader
// of the user who asks, as a spool file of class T.
func (c *Client) ConsoleGet(ctx context.Context, target string) error {
	_, err := c.call(ctx, ImageConsoleGet, target, nil)
	return err
}

// DirectoryManagerLevel names the directory manager and its level.
func (c *Client) DirectoryManagerLevel(ctx context.Context) (string, error) {
	return callAndDecode(ctx, c, QueryDirectoryManagerLevelDM, c.self(), nil, func(b []byte) (string, error) {
		s, _, err := CutString(b)
		return s, err
	})
}

// callAndDecode does one request and decodes the output of a successful answer. The
// values before a fault are returned with the ErrProtocol.
func callAndDecode[T any](
	ctx context.Context, c *Client, function, target string, params []byte, decode func([]byte) (T, error),
) (T, error) {
	resp, err := c.call(ctx, function, target, params)
	if err != nil {
		var zero T
		return zero, err
	}
	v, err := decode(resp.Data)
	if err != nil {
		err = malformed(function, target, err)
	}
	return v, err
}
