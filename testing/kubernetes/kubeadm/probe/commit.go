package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"
)

// committer writes to one database, through the Service of its primary.
type committer struct {
	config *pgconn.Config
	acks   *os.File
}

// dialer has the settings that docs/cloudnative-pg.md gives for libpq.
var dialer = net.Dialer{
	KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second},
	Control: func(_, _ string, c syscall.RawConn) (err error) {
		set := func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 5000) }
		if err := c.Control(set); err != nil {
			return err
		}
		return err
	},
}

func commit(ctx context.Context, dir string, databases []string) error {
	for _, name := range databases {
		prefix := strings.ToUpper(name)
		config, err := pgconn.ParseConfig(fmt.Sprintf("host=%s user=app password=%s sslmode=require connect_timeout=2",
			os.Getenv(prefix+"_RW_SERVICE_HOST"), os.Getenv(prefix+"_PASSWORD")))
		if err != nil {
			return err
		}
		config.DialFunc = dialer.DialContext
		c := committer{config, appendTo(dir + "/" + name + ".commits")}
		go c.repeat(ctx, "open", interval, true)
		go c.repeat(ctx, "new", time.Second, false)
	}
	<-ctx.Done()
	return nil
}

// repeat waits for each commit as long as its server lives, so it gets each acknowledgement that an
// isolated primary gives.
func (c committer) repeat(ctx context.Context, kind string, pause time.Duration, keepsSession bool) {
	client := os.Getenv("NODE") + "/" + kind
	for ; ctx.Err() == nil; time.Sleep(pause) {
		session, err := pgconn.ConnectConfig(ctx, c.config)
		if err == nil {
			for err = c.insert(ctx, session, client); err == nil && keepsSession; err = c.insert(ctx, session, client) {
				time.Sleep(pause)
			}
			session.Close(ctx)
		}
		if err != nil {
			log.Println(client, err)
		}
	}
}

func (c committer) insert(ctx context.Context, session *pgconn.PgConn, client string) error {
	id := fmt.Sprint(client, " ", time.Now().UnixNano())
	results, err := session.Exec(ctx, "insert into commits values ('"+id+"') "+
		"returning host(inet_server_addr()) || '/' || extract(epoch from pg_postmaster_start_time())").ReadAll()
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(c.acks, id, time.Now().UnixNano(), string(results[0].Rows[0][0])); err != nil {
		log.Fatal(err)
	}
	return nil
}
