package security

import (
	"context"
	"path"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
)

// Farms can reuse addresses: where a node of this cluster was, a node of another cluster may
// listen now. Clients and nodes that know their cluster therefore name it in each call, and
// nodes refuse calls for other clusters. Otherwise a worker could run tasks of another farm,
// and a client could change namespaces of another farm.

// CheckCluster returns an error if a call is for another cluster than this node's.
func (g *Guard) CheckCluster(ctx context.Context) error {
	md, _ := metadata.FromIncomingContext(ctx)
	ownCluster := g.store.Cluster()
	for _, wanted := range md.Get(api.ClusterKey) {
		// Refuse work until the cluster is known. A stream would otherwise still be open when the
		// node has joined another cluster.
		if ownCluster == "" && carriesWork(ctx) {
			return status.Error(codes.Unavailable, "this node does not know its cluster yet")
		}
		if ownCluster != "" && wanted != ownCluster {
			return status.Errorf(codes.FailedPrecondition, "this node belongs to cluster %s, but the call is for cluster %s", ownCluster, wanted)
		}
	}
	return nil
}

// carriesWork reports whether a call is for one of the gRPC services Farm and Workers.
func carriesWork(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	service := path.Base(path.Dir(method)) // the method has the form "/service/name"
	return service == api.Farm_ServiceDesc.ServiceName || service == api.Workers_ServiceDesc.ServiceName
}
