// Package proxy has only benchmarks: `twok proxy` beside Debian's HAProxy, in one run. They need
// root, and each iteration is one cut or one round.
//
//	make bench-proxy
//	make bench-proxy PROXY_BENCH=Partition/alone PROXY_ROUNDS=9
package proxy
