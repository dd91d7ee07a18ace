package streams

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/base/net/slowlink"
	"farm/replica/internal/background"
)

// BeatTime is the time between two signs of life on a stream. leaderstream.Pace multiplies it for
// the heartbeats of many workers.
const BeatTime = 500 * time.Millisecond

// Windows of gRPC's flow control, in bytes. They are fixed, because gRPC would otherwise measure
// the link with a ping after almost every message.
const (
	Window           = 4 << 20
	ConnectionWindow = 8 << 20
)

// batchBytes is the approximate size of a message with several replies or calls.
const batchBytes = 1 << 20

// BatchLength returns the number of messages at the start of a list that fit into a batch of about
// batchBytes. The first message always fits.
func BatchLength[M proto.Message](list []M) int {
	if len(list) == 1 { // skip proto.Size, which costs as much as encoding the message
		return 1
	}
	size := 0
	for i, m := range list {
		size += proto.Size(m)
		if size > batchBytes && i > 0 {
			return i
		}
	}
	return len(list)
}

// WhileReceiving calls progressed after each BeatTime in which the connection of a stream has
// received data. So a large message on a slow link counts as a sign of life. WhileReceiving returns
// when the context of the stream ends.
func WhileReceiving(stream context.Context, progressed func()) {
	probe := slowlink.NewProbe(stream)
	for probe.Await(stream) {
		for background.Sleep(stream, BeatTime) && probe.Progressed() {
			progressed()
		}
	}
}
