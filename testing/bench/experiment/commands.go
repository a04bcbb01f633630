package experiment

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// commands times what an administrator waits for, each as a whole process.
func commands() Experiment {
	names := []string{"status", "agent --check", "drain", "arbiter claim", "lost-writes"}
	return Experiment{
		Name:       "commands",
		About:      "how long twok " + strings.Join(names, ", ") + " take, by keys",
		Cases:      []string{"30000", "300000", "900000"},
		Namespaces: true,
		DataSet:    true,
		Programs:   []Program{Twok},
		Run:        runCommands,
		Table: func(s Summary) string {
			table := "| Keys | etcd | Runs | " + strings.Join(names, " | ") + " |\n" +
				strings.Repeat("|---", 3+len(names)) + "|\n"
			for _, c := range s.Of("commands") {
				table += fmt.Sprintf("| %s | %s | %s |", c.Case, c.Etcd, runs(c))
				for _, name := range names {
					table += " " + seconds(c.Values[name]) + " |"
				}
				table += "\n"
			}
			return table
		},
	}
}

func runCommands(ctx context.Context, s *Session, _ int) error {
	keys, err := strconv.Atoi(s.Case)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	o := cluster.Options{Links: "cities", Keys: keys, Mode: "supervise",
		AgentFlags: append([]string{"--claim-after", "3s"}, agentDefaults...)}
	return s.withCluster(ctx, o, true, func(c *cluster.Cluster, _ string) error {
		t := terminal{c, map[string]float64{}}
		if err := t.maintain(ctx); err != nil {
			return err
		}
		if err := t.override(ctx, keys/30); err != nil {
			return err
		}
		return s.Add(t.took, nil)
	})
}

// terminal runs commands at site b, and keeps their seconds.
type terminal struct {
	*cluster.Cluster
	took map[string]float64
}

func (t terminal) run(ctx context.Context, command string, args ...string) (string, error) {
	began := time.Now()
	out, err := t.Output(ctx, "b", slices.Concat([]string{t.Options.Twok}, strings.Fields(command),
		[]string{"--arbiter", t.Arbiter}, args)...)
	t.took[command] = time.Since(began).Seconds()
	if err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return out, nil
}

// maintain leaves the pair whole.
func (t terminal) maintain(ctx context.Context) error {
	b := t.Site("b")
	err := lab.Retry(ctx, "wait for the agents' reports", func(ctx context.Context) error {
		_, err := t.run(ctx, "status", "--endpoints", b.ClientURL)
		return err
	})
	if err != nil {
		return err
	}
	for _, step := range [][]string{
		{"agent --check", "--data-dir", b.DataDir, "--client-url", b.ClientURL, "--peer-url", b.PeerURL},
		{"drain", "--endpoints", b.ClientURL, "b"},
		{"undrain"},
	} {
		if _, err := t.run(ctx, step[0], step[1:]...); err != nil {
			return err
		}
	}
	_, err = t.WaitWhole(ctx, nil)
	return err
}

// override loses b, and then a with so many writes of its own. It forces b, and lists those writes.
func (t terminal) override(ctx context.Context, writes int) error {
	a, b := t.Site("a"), t.Site("b")
	if err := errors.Join(b.Kill(), t.WaitForReason(ctx, "a", "alone")); err != nil {
		return err
	}
	cl, err := a.Client()
	if err != nil {
		return err
	}
	err = errors.Join(fill(ctx, cl, "/lost/", writes, 1000), cl.Close(), a.Kill(), b.Start())
	if err != nil {
		return err
	}
	err = lab.Retry(ctx, "wait until b knows that it has lost", func(ctx context.Context) error {
		h, err := b.Health(ctx)
		if err == nil && h.Role != "lost" && h.Role != "fenced" {
			return fmt.Errorf("b is %s", h)
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = t.run(ctx, "arbiter claim", "--member", "b", "--data-dir", b.DataDir,
		"--accept-data-loss", "--yes", "--override-live-survivor")
	if err != nil {
		return err
	}
	out, err := t.run(ctx, "lost-writes", "--data-dir", a.DataDir, "--endpoints", b.ClientURL)
	if listed := strings.Count(out, "/lost/"); err == nil && listed != writes {
		return fmt.Errorf("twok lost-writes lists %d of %d writes", listed, writes)
	}
	return err
}
