package active

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// Package placement keeps queues, keys and shares in memory, and knows no encoding. This file
// stores and loads them. A key groups tasks of a queue under limits of their own. A share has the
// tasks of one owner, such as a token or a loop, that compete for the same workers and limits. Keys
// and shares take turns, so each remembers when it was last Served. Next is the state of a rate
// limit.
//
//	Q/<queue>         the settings of a queue, and the state of its rate
//	K/<queue>/<key>   the state of a key's rate, and its last turn
//	Y/<hash>          the last turn of a share

const (
	queuePrefix = "Q/"
	keyPrefix   = "K/"
	sharePrefix = "Y/"
)

// QueueRecords returns the store in which the placement keeps its queues, keys and shares.
func QueueRecords(rec record.Records) placement.Store { return queueRecords{rec: rec} }

// queueRecords implements placement.Store.
type queueRecords struct{ rec record.Records }

// Load gives the placement its queues, keys and shares.
func (q Queues) Load() error {
	if err := record.LoadEach(q.rec, queuePrefix, q.loadQueue); err != nil {
		return err
	}
	if err := record.LoadEach(q.rec, keyPrefix, q.loadKey); err != nil {
		return err
	}
	return record.LoadEach(q.rec, sharePrefix, q.loadShare)
}

func (r queueRecords) PutQueue(queue placement.QueueRecord) {
	b := record.AppendOwner(nil, queue.By) // the token precedes the format
	b = wire.AppendString(append(b, record.RecordVersion), queue.Name)
	b = wire.AppendBool(b, queue.Paused)
	b = appendLimits(appendLimits(b, queue.Limits), queue.KeyLimits)
	r.rec.Put(queuePrefix+queue.Name, wire.AppendInt(b, queue.Next))
}

func (r queueRecords) DeleteQueue(name string) { r.rec.Delete(queuePrefix + name) }

func (q Queues) loadQueue(b []byte) error {
	r := wire.NewReader(b)
	by, version := record.ReadOwner(r)
	if version != record.RecordVersion {
		return &record.VersionError{What: "queue record", Got: version, Want: record.RecordVersion}
	}
	queue := placement.QueueRecord{Name: r.String()}
	queue.By = by
	queue.Paused = r.Bool()
	queue.Limits, queue.KeyLimits = readLimits(r), readLimits(r)
	queue.Next = r.Int()
	q.placement.LoadQueue(queue)
	return r.Done()
}

func appendLimits(b []byte, limits placement.Limits) []byte {
	b = wire.AppendUint(b, uint64(limits.Concurrency))
	return (*record.Rate)(&limits.Rate).Append(b)
}

func readLimits(r *wire.Reader) placement.Limits {
	return placement.Limits{Concurrency: uint32(r.Uint()), Rate: placement.Rate(record.ReadRate(r))}
}

// servedVersion is the format of a key's record that ends with Served. A key has that field once it
// has had attempts from the level FairKeys on.
const servedVersion = 2

func keyRecordKey(queue, key string) string { return keyPrefix + queue + "/" + key }

func (r queueRecords) PutKey(key placement.KeyRecord) {
	version := byte(record.RecordVersion)
	if key.Served > 0 {
		version = servedVersion
	}
	b := wire.AppendString(append([]byte(nil), version), key.Queue)
	b = wire.AppendInt(wire.AppendString(b, key.Name), key.Next)
	if key.Served > 0 {
		b = wire.AppendUint(b, key.Served)
	}
	r.rec.Put(keyRecordKey(key.Queue, key.Name), b)
}

func (r queueRecords) DeleteKey(queue, name string) { r.rec.Delete(keyRecordKey(queue, name)) }

func (q Queues) loadKey(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != servedVersion {
		return &record.VersionError{What: "key record", Got: version, Want: servedVersion}
	}
	key := placement.KeyRecord{Queue: r.String(), Name: r.String(), Next: r.Int()}
	if version == servedVersion {
		key.Served = r.Uint()
	}
	q.placement.LoadKey(key)
	return r.Done()
}

// sideVersion is the format of a share's record that also has its Side and its Pool.
const sideVersion = 2

// shareKey returns the key of a share's record. A share has no name, so the key has a hash of its
// fields.
func shareKey(share placement.Share) string {
	hash := chunk.HashOf(appendShare(nil, share))
	return sharePrefix + string(hash[:])
}

func (r queueRecords) PutShare(s placement.ShareRecord) {
	version := byte(record.RecordVersion)
	if needsSideVersion(s.Share) {
		version = sideVersion
	}
	r.rec.Put(shareKey(s.Share), wire.AppendUint(appendShare([]byte{version}, s.Share), s.Served))
}

func (r queueRecords) DeleteShare(share placement.Share) { r.rec.Delete(shareKey(share)) }

func (q Queues) loadShare(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != sideVersion {
		return &record.VersionError{What: "record of a turn", Got: version, Want: sideVersion}
	}
	share := placement.Share{Owner: r.String(), Queue: r.String(), Needs: r.String(), Counted: r.Bool()}
	if version == sideVersion {
		share.Side, share.Pool = placement.Side(r.Byte()), r.String()
	}
	q.placement.LoadShare(placement.ShareRecord{Share: share, Served: r.Uint()})
	return r.Done()
}

func appendShare(b []byte, share placement.Share) []byte {
	b = wire.AppendString(b, share.Owner)
	b = wire.AppendString(b, share.Queue)
	b = wire.AppendString(b, share.Needs)
	b = wire.AppendBool(b, share.Counted)
	if needsSideVersion(share) {
		b = wire.AppendString(append(b, byte(share.Side)), share.Pool)
	}
	return b
}

func needsSideVersion(share placement.Share) bool { return share.Side != 0 || share.Pool != "" }
