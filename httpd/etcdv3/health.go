package etcdv3

import (
	"context"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// This file implements gRPC's standard health service. As in etcd, the only service name is "", which stands for the
// whole server, and a running member is serving even without a quorum.

var serving = &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}

func serveHealthCheck(c *call, r *healthpb.HealthCheckRequest) error {
	if r.Service != "" {
		return status.Error(codes.NotFound, "unknown service")
	}
	return c.sendProto(serving)
}

func serveHealthList(c *call, _ *healthpb.HealthListRequest) error {
	return c.sendProto(&healthpb.HealthListResponse{Statuses: map[string]*healthpb.HealthCheckResponse{"": serving}})
}

// serveHealthWatch sends the status, which never changes, and keeps the stream open until the member stops.
func serveHealthWatch(c *call, r *healthpb.HealthCheckRequest) error {
	response := serving
	if r.Service != "" {
		response = &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVICE_UNKNOWN}
	}
	if err := c.sendProto(response); err != nil {
		return err
	}
	ctx, _ := c.lifetime()
	<-ctx.Done()
	return context.Cause(ctx)
}
