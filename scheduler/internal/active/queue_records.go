package active

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// The placement keeps queues, keys and the turns of owners in memory, and knows no encoding. A
// share has the tasks of one owner that compete for the same workers and limits. These records
// store them:
//
//	Q/<queue>         the settings of a queue, and the state of its rate
//	K/<queue>/<key>   the state of a key's rate, and its last turn
//	Y/<hash>          the last turn of a share

// QueueRecords returns the store in which the placement keeps its queues, keys and shares.
func QueueRecords(rec record.Records) placement.Store { return queueRecords{rec} }

// queueRecords implements placement.Store.
type queueRecords struct{ rec record.Records }

// Load gives the placement its queues, keys and shares.
func (l Queues) Load() error {
	if err := record.LoadEach(l.rec, "Q/", l.loadQueue); err != nil {
		return err
	}
	if err := record.LoadEach(l.rec, "K/", l.loadKey); err != nil {
		return err
	}
	return record.LoadEach(l.rec, sharePrefix, l.loadShare)
}

func (r queueRecords) PutQueue(q placement.QueueRecord) {
	b := wire.AppendString(append(record.AppendOwner(nil, q.By), record.RecordVersion), q.Name)
	b = wire.AppendBool(b, q.Paused)
	b = appendLimits(appendLimits(b, q.Limits), q.KeyLimits)
	r.rec.Put("Q/"+q.Name, wire.AppendInt(b, q.Next))
}

func (r queueRecords) DeleteQueue(name string) { r.rec.Delete("Q/" + name) }

func (l Queues) loadQueue(b []byte) error {
	r := wire.NewReader(b)
	by, v := record.ReadOwner(r)
	if v != record.RecordVersion {
		return &record.VersionError{What: "queue record", Got: v, Want: record.RecordVersion}
	}
	q := placement.QueueRecord{Name: r.String()}
	q.By, q.Paused, q.Limits, q.KeyLimits, q.Next = by, r.Bool(), readLimits(r), readLimits(r), r.Int()
	l.placement.LoadQueue(q)
	return r.Done()
}

func appendLimits(b []byte, l placement.Limits) []byte {
	return (*record.Rate)(&l.Rate).Append(wire.AppendUint(b, uint64(l.Concurrency)))
}

func readLimits(r *wire.Reader) placement.Limits {
	return placement.Limits{Concurrency: uint32(r.Uint()), Rate: placement.Rate(record.ReadRate(r))}
}

// servedVersion is the record format of a key that has had attempts since the level FairKeys.
const servedVersion = 2

func keyKey(queue, key string) string { return "K/" + queue + "/" + key }

func (r queueRecords) PutKey(k placement.KeyRecord) {
	version := byte(record.RecordVersion)
	if k.Served > 0 {
		version = servedVersion
	}
	b := wire.AppendString(append([]byte(nil), version), k.Queue)
	b = wire.AppendInt(wire.AppendString(b, k.Name), k.Next)
	if k.Served > 0 {
		b = wire.AppendUint(b, k.Served)
	}
	r.rec.Put(keyKey(k.Queue, k.Name), b)
}

func (r queueRecords) DeleteKey(queue, name string) { r.rec.Delete(keyKey(queue, name)) }

func (l Queues) loadKey(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != servedVersion {
		return &record.VersionError{What: "key record", Got: v, Want: servedVersion}
	}
	k := placement.KeyRecord{Queue: r.String(), Name: r.String(), Next: r.Int()}
	if v == servedVersion {
		k.Served = r.Uint()
	}
	l.placement.LoadKey(k)
	return r.Done()
}

const sharePrefix = "Y/"

// sideVersion is the record format of a share with a placement.Side or a placement.Pool.
const sideVersion = 2

func shareKey(s placement.Share) string {
	hash := chunk.HashOf(appendShare(nil, s))
	return sharePrefix + string(hash[:])
}

func (r queueRecords) PutShare(s placement.ShareRecord) {
	version := byte(record.RecordVersion)
	if needsSideVersion(s.Share) {
		version = sideVersion
	}
	r.rec.Put(shareKey(s.Share), wire.AppendUint(appendShare([]byte{version}, s.Share), s.Served))
}

func (r queueRecords) DeleteShare(s placement.Share) { r.rec.Delete(shareKey(s)) }

func (l Queues) loadShare(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != sideVersion {
		return &record.VersionError{What: "record of a turn", Got: v, Want: sideVersion}
	}
	s := placement.Share{Owner: r.String(), Queue: r.String(), Needs: r.String(), Counted: r.Bool()}
	if v == sideVersion {
		s.Side, s.Pool = placement.Side(r.Byte()), r.String()
	}
	l.placement.LoadShare(placement.ShareRecord{Share: s, Served: r.Uint()})
	return r.Done()
}

func appendShare(b []byte, s placement.Share) []byte {
	b = wire.AppendBool(wire.AppendString(wire.AppendString(wire.AppendString(b, s.Owner), s.Queue), s.Needs), s.Counted)
	if needsSideVersion(s) {
		b = wire.AppendString(append(b, byte(s.Side)), s.Pool)
	}
	return b
}

func needsSideVersion(s placement.Share) bool { return s.Side != 0 || s.Pool != "" }
