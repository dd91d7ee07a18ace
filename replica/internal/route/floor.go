package route

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/scheduler/record"
)

// The floor, record.FloorLevel, is the lowest feature level at which a node serves. A state is
// below it for a short time after the founding or the upgrade of a farm.
//
// A node whose state is below the floor serves no client and no worker, and forwards
// nothing, because the leader may be below the floor too. A request waits for the floor as it waits
// for a leader: up to HoldTime, after which its sender is told to try again. Package membership
// explains how the state reaches the floor.

// membersHoldTime replaces HoldTime when a client asks for the list of members, as it does
// regularly. After a longer silence the client would take the node for hung, and leave before it
// has learned the reason.
const membersHoldTime = time.Second

// awaitFloor lets the request for a gRPC method wait until the node serves it.
func (r *Router) awaitFloor(ctx context.Context, method string) error {
	if !needsFloor(method) {
		return nil
	}
	deadline := time.Now().Add(HoldTime)
	for !r.store.ReachedFloor() {
		if time.Now().After(deadline) || !background.Sleep(ctx, forwardRetryPause) {
			return status.Error(codes.Unavailable, r.explainLowLevel())
		}
	}
	return nil
}

// needsFloor reports whether a whole gRPC method waits for the floor. The calls of Farm.Do and
// Farm.One wait one by one, see holdForFloor. The remaining methods serve nodes and probes, or
// only name the leader.
func needsFloor(method string) bool {
	switch method {
	case api.Farm_Watch_FullMethodName, api.Farm_Backup_FullMethodName, api.Workers_Attach_FullMethodName,
		api.Relay_Carry_FullMethodName, api.Parts_Get_FullMethodName, api.Parts_Offer_FullMethodName, api.Parts_Put_FullMethodName:
		return true
	}
	return false
}

// holdForFloor passes calls to the forwarder, which keeps them until the state has reached the
// floor. It returns the calls that need not wait: requests for this node's own status, with which
// "farm status" explains a farm without a leader, and with which nodes find each other. A client's
// regular request for the members must wait, because the client would mistake the level in the
// answer for the farm's level.
func (r *Router) holdForFloor(calls []*Call) []*Call {
	var statusCalls []*Call
	for _, c := range calls {
		statusReq := c.GetStatus()
		asksOwnStatus := c.Stale && statusReq != nil // Stale asks for this node's own view
		if asksOwnStatus && !statusReq.Members {
			statusCalls = append(statusCalls, c)
			continue
		}
		if asksOwnStatus { // the regular request for the members
			c.waitsUntil = time.Now().Add(membersHoldTime)
		}
		r.Forward(c)
	}
	return statusCalls
}

func (r *Router) explainLowLevel() string {
	return fmt.Sprintf("node %s waits for a leader, or has not caught up: its state has feature level %d, and needs %d",
		r.store.ID, r.store.Level(), record.FloorLevel)
}
