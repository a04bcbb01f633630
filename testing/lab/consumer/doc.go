// Package consumer has models of the programs that route pods by a Service's EndpointSlices.
//
//	all := consumer.All()
//	for _, c := range all {
//		c.Apply(name, slice) // for each event of the watch
//		addresses := c.Route("zone-a")
//	}
//
// The models follow the source of kube-proxy 1.34, and of Cilium's reflector and writer in 1.18 and
// 1.19. Cilium gathers the events of half a second. The model does not, which is the worst case.
package consumer
