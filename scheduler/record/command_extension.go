package record

import "farm/internal/base/wire"

// The fields of a command have fixed places, so a new field would make earlier entries unreadable.
// New fields therefore travel in the extension, a list of tagged values before the command:
//
//	cmdExtended, 1 field, tag extAwaited, no bytes, cmdSubmit, the fields of the Submit
//
// A command whose new fields are all zero has no extension, so earlier releases can read it. To add
// a field, give it a tag, and handle the tag in the command's appendExtension and setExtension.

// Tags of the extension. All commands share one range, and write their tags in ascending order.
const (
	extAwaited      = 1  // Submit.Awaited
	extUnreported   = 2  // Submit.Unreported
	extYield        = 9  // Complete.Yield
	extStep         = 10 // Submit.Step
	extVote         = 11 // Complete.VotesToStop
	extWorkingCopy  = 12 // Complete.StoreInterval and Complete.WorkingCopy
	extStoreEvery   = 13 // OpenStep.StoreEvery
	extShortage     = 16 // Complete.Shortage
	extNotes        = 20 // Complete.Notes
	extOversized    = 21 // Complete.Oversized
	extUndraftable  = 22 // Complete.Undraftable
	extDrainTimeout = 25 // WorkerHost.DrainTimeout
	extMissed       = 28 // FireSchedule.Missed
	extTimers       = 29 // Submit.Timers
	extDefaultSpace = 30 // Complete.DefaultSpace
	extNaming       = 36 // Submit.Naming
	extEarlier      = 37 // OpenJob.Earlier
	extPlansFold    = 38 // OpenJob.PlansFold
	extFoldedTo     = 39 // Complete.FoldedTo
	extRefolds      = 40 // Replace.Refolds
	extShape        = 41 // OpenJob.Shape
	extPassed       = 42 // Complete.Passed
	extNewest       = extPassed
)

// decodeExtensible is like DecodeCommandOfType, but also accepts the type byte cmdExtended. An
// extension is the outermost prefix of a command: only the token of an As can come before it.
func decodeExtensible(r *wire.Reader, cmdType byte) (Command, error) {
	if cmdType != cmdExtended {
		return DecodeCommandOfType(r, cmdType)
	}
	// Skip the fields for now, because they can be set only when the command exists.
	fields := r.Rest()
	for range r.Count() {
		r.Uint()  // the tag
		r.Bytes() // the value
	}
	cmdType = r.Byte()
	if cmdType == CmdAs { // would allow endless nesting
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	if err := readExtension(wire.NewReader(fields), c); err != nil {
		return nil, err
	}
	return c, nil
}

// readExtension sets the fields of an extension in its command.
func readExtension(r *wire.Reader, c Command) error {
	count := r.Count()
	if count == 0 {
		return wire.ErrCorrupt
	}
	var lastTag uint64
	for range count {
		tag := r.Uint()
		value := wire.NewReader(r.Bytes())
		if tag > extNewest {
			return &VersionError{What: "command field", Got: clampToByte(tag), Want: extNewest}
		}
		if tag <= lastTag || !setExtension(c, tag, value) { // tags must ascend
			return wire.ErrCorrupt
		}
		if err := value.Done(); err != nil {
			return err
		}
		lastTag = tag
	}
	return nil
}

// setExtension reads the value of a field, and returns false if the command cannot have it.
// A zero value is corrupt too, because appendExtension never writes one. The function has a type
// switch, because a call through an interface would allocate a reader for each field.
func setExtension(c Command, tag uint64, value *wire.Reader) bool {
	switch c := c.(type) {
	case *Submit:
		return c.setExtension(tag, value)
	case *Complete:
		return c.setExtension(tag, value)
	case *OpenStep:
		return c.setExtension(tag, value)
	case *OpenJob:
		return c.setExtension(tag, value)
	case *Replace:
		c.Refolds = true
		return tag == extRefolds
	case *FireSchedule:
		return c.setExtension(tag, value)
	case *WorkerHost:
		return c.setExtension(tag, value)
	}
	return false
}

// extensionWriter appends an extension to out, or nothing if it gets no field.
type extensionWriter struct {
	out     []byte
	countAt int // index of the number of fields in out; 0 before the first field
}

// put appends one field. The first field also begins the extension.
func (w *extensionWriter) put(tag uint64, value []byte) {
	if w.countAt == 0 {
		w.out = append(w.out, cmdExtended, 0)
		w.countAt = len(w.out) - 1
	}
	w.out[w.countAt]++ // a command has fewer than 128 fields, so their number takes one byte
	w.out = wire.AppendBytes(wire.AppendUint(w.out, tag), value)
}

func (c *Submit) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.Awaited {
		w.put(extAwaited, nil)
	} else if c.Unreported {
		w.put(extUnreported, nil)
	}
	if c.Step != "" {
		w.put(extStep, wire.AppendString(nil, c.Step))
	}
	if len(c.Timers) > 0 {
		w.put(extTimers, appendRestoredTimers(nil, c.Timers))
	}
	if c.Naming != (Naming{}) {
		w.put(extNaming, c.Naming.append(nil))
	}
	return w.out
}

func (c *Submit) setExtension(tag uint64, value *wire.Reader) bool {
	switch tag {
	case extAwaited:
		c.Awaited = true
	case extUnreported:
		c.Unreported = true
		return !c.Awaited // appendExtension never writes both tags
	case extStep:
		c.Step = value.String()
		return c.Step != ""
	case extTimers:
		c.Timers = readRestoredTimers(value)
		return len(c.Timers) > 0
	case extNaming:
		c.Naming = readNaming(value)
		return c.Naming != Naming{}
	default:
		return false
	}
	return true
}

func (c *Complete) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.Yield != nil {
		w.put(extYield, c.Yield.append(nil))
	}
	if c.VotesToStop {
		w.put(extVote, nil)
	}
	if c.StoreInterval != 0 {
		w.put(extWorkingCopy, wire.AppendUint(wire.AppendUint(nil, c.StoreInterval), c.WorkingCopy))
	}
	if c.Shortage != "" {
		w.put(extShortage, wire.AppendString(nil, c.Shortage))
	}
	if len(c.Notes) > 0 {
		value := wire.AppendUint(nil, uint64(len(c.Notes)))
		for _, note := range c.Notes {
			value = wire.AppendBytes(value, note)
		}
		w.put(extNotes, value)
	}
	if c.Oversized {
		w.put(extOversized, nil)
	}
	if c.Undraftable {
		w.put(extUndraftable, nil)
	}
	if c.DefaultSpace != 0 {
		w.put(extDefaultSpace, wire.AppendUint(nil, c.DefaultSpace))
	}
	if c.FoldedTo != 0 {
		w.put(extFoldedTo, wire.AppendUint(nil, c.FoldedTo))
	}
	if len(c.Passed) > 0 {
		w.put(extPassed, appendPassed(nil, c.Passed))
	}
	return w.out
}

func (c *Complete) setExtension(tag uint64, value *wire.Reader) bool {
	switch tag {
	case extYield:
		c.Yield = readYield(value)
	case extVote:
		c.VotesToStop = true
	case extWorkingCopy:
		c.StoreInterval, c.WorkingCopy = value.Uint(), value.Uint()
		return c.StoreInterval != 0
	case extShortage:
		c.Shortage = value.String()
		return c.Shortage != ""
	case extNotes:
		for range value.Count() {
			c.Notes = append(c.Notes, value.Bytes())
		}
		return len(c.Notes) > 0
	case extOversized:
		c.Oversized = true
	case extUndraftable:
		c.Undraftable = true
	case extDefaultSpace:
		c.DefaultSpace = value.Uint()
		return c.DefaultSpace != 0
	case extFoldedTo:
		c.FoldedTo = value.Uint()
		return c.FoldedTo != 0
	case extPassed:
		c.Passed = readPassed(value)
		return len(c.Passed) > 0
	default:
		return false
	}
	return true
}

func (c *OpenJob) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if len(c.Earlier) > 0 {
		w.put(extEarlier, appendEarlierJobs(nil, c.Earlier))
	}
	if c.PlansFold {
		w.put(extPlansFold, nil)
	}
	if c.Shape != Paired {
		w.put(extShape, []byte{byte(c.Shape)})
	}
	return w.out
}

func (c *OpenJob) setExtension(tag uint64, value *wire.Reader) bool {
	switch tag {
	case extEarlier:
		c.Earlier = readEarlierJobs(value)
		return len(c.Earlier) > 0
	case extPlansFold:
		c.PlansFold = true
		return true
	case extShape:
		c.Shape = Shape(value.Byte())
		return c.Shape != Paired
	}
	return false
}

func (c *Replace) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.Refolds {
		w.put(extRefolds, nil)
	}
	return w.out
}

func (c *OpenStep) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.StoreEvery != 0 {
		w.put(extStoreEvery, wire.AppendInt(nil, c.StoreEvery))
	}
	return w.out
}

func (c *OpenStep) setExtension(tag uint64, value *wire.Reader) bool {
	if tag != extStoreEvery {
		return false
	}
	c.StoreEvery = value.Int()
	return c.StoreEvery != 0
}
