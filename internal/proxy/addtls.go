package proxy

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"time"
)

// This file is --add-tls: a local client speaks plain text, and the proxy shows its certificate.

// http2Preface begins a connection of gRPC. etcd serves that only if the handshake has named it.
const http2Preface = "PRI"

// relayWithTLS copies both directions, and returns when the upstream's stream has ended.
func (s *session) relayWithTLS(c *credentials, host string, m *metrics) error {
	plain := bufio.NewReader(s.client)
	first, err := plain.Peek(len(http2Preface))
	if err != nil {
		return err
	}
	id, err := c.load() // Validate has asked for a CA, so the upstream is verified
	if err != nil {
		return err
	}
	cfg := id.config(host)
	if string(first) == http2Preface {
		cfg.NextProtos = []string{"h2"}
	}
	secure := tls.Client(s.upstream, cfg)
	giveUp := time.AfterFunc(probeTimeout, s.reset)
	err = secure.Handshake()
	giveUp.Stop()
	if err != nil {
		return err
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if _, err := io.Copy(counted{secure, m.toUpstream}, plain); err != nil {
			s.reset()
		} else {
			_ = secure.CloseWrite() // if the upstream is gone, the other direction notices it
		}
	}()
	if _, err = io.Copy(counted{s.client, m.toClient}, secure); err != nil {
		s.reset()
	}
	s.close()
	<-sent
	return err
}

type counted struct {
	to    net.Conn
	count func(int)
}

func (c counted) Write(b []byte) (int, error) {
	n, err := c.to.Write(b)
	c.count(n)
	return n, err
}
