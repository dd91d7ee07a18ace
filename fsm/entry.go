package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// The format of a log entry, which is the Data of a raft command entry:
//
//	byte 0     entryVersion
//	byte 1     flags, 0 in this version
//	varint     the leader's time, unix nanoseconds
//	uvarint    number of commands
//	           the commands, encoded by record.Command.AppendTo
//	4 bytes    CRC32C of all preceding bytes, little endian
const (
	entryVersion   = 1
	entryHeadBytes = 2 // version and flags
	crcBytes       = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrEntry is returned for a log entry with a wrong checksum or invalid content.
var ErrEntry = errors.New("fsm: damaged log entry")

// ErrNewerFormat is returned if a newer version of farm wrote the data folder, snapshot or log
// entry. The error names the object and both format versions.
var ErrNewerFormat = errors.New("written by a newer farm")

func newerFormat(what string, got, known uint64) error {
	return fmt.Errorf("fsm: %s has format %d, this farm knows up to %d: %w", what, got, known, ErrNewerFormat)
}

// NewEntry returns a log entry with n commands. body contains their encodings, one after the
// other. now is the leader's time in unix nanoseconds.
func NewEntry(now int64, n int, body []byte) []byte {
	b := make([]byte, 0, entryHeadBytes+2*binary.MaxVarintLen64+len(body)+crcBytes)
	b = append(b, entryVersion, 0)
	b = wire.AppendInt(b, now)
	b = wire.AppendUint(b, uint64(n))
	b = append(b, body...)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// EncodeEntry encodes the commands and returns a log entry that contains them.
func EncodeEntry(now int64, cmds []record.Command) []byte {
	var body []byte
	for _, c := range cmds {
		body = c.AppendTo(body)
	}
	return NewEntry(now, len(cmds), body)
}

// DecodeEntry decodes a log entry. The byte slices of the commands share memory with b. The error
// is ErrNewerFormat if this build does not know the version or the flags of the entry, or the
// version of a command, else ErrEntry.
func DecodeEntry(b []byte) (now int64, cmds []record.Command, err error) {
	if len(b) < entryHeadBytes+crcBytes {
		return 0, nil, fmt.Errorf("%w: %d bytes", ErrEntry, len(b))
	}
	body, sum := b[:len(b)-crcBytes], binary.LittleEndian.Uint32(b[len(b)-crcBytes:])
	if got := crc32.Checksum(body, castagnoli); got != sum {
		return 0, nil, fmt.Errorf("%w: checksum %08x, computed %08x", ErrEntry, sum, got)
	}
	r := wire.NewReader(body)
	switch version := r.Byte(); {
	case version > entryVersion:
		return 0, nil, newerFormat("log entry", uint64(version), entryVersion)
	case version == 0:
		return 0, nil, fmt.Errorf("%w: version 0", ErrEntry)
	}
	if flags := r.Byte(); flags != 0 {
		return 0, nil, fmt.Errorf("log entry with flags %#x: %w", flags, ErrNewerFormat)
	}
	now = r.Int()
	n := r.Count()
	cmds = make([]record.Command, 0, n)
	for range n {
		c, err := record.DecodeCommand(r)
		if err != nil {
			return 0, nil, entryError(len(cmds), err)
		}
		cmds = append(cmds, c)
	}
	if err := r.Done(); err != nil {
		return 0, nil, entryError(len(cmds), err)
	}
	return now, cmds, nil
}

func entryError(command int, err error) error {
	var newer *record.VersionError
	if errors.As(err, &newer) {
		return fmt.Errorf("command %d: %w: %w", command, ErrNewerFormat, err)
	}
	return fmt.Errorf("%w: command %d: %w", ErrEntry, command, err)
}
