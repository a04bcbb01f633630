package sites

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/placed"
)

func median(xs []float64) float64 {
	s := slices.Sorted(slices.Values(xs))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// play prints each outcome, and reports the medians of b's gap. Under plain etcd the gap is as long
// as the cut was watched.
func play(b *testing.B, members int, rows []placed.Row) {
	for _, minor := range lab.Minors {
		for _, with := range []string{"twok", "plain"} {
			b.Run(minor+"/"+with, func(b *testing.B) {
				r := placed.Start(b, cluster.Options{Members: members, Minor: minor})
				gaps := map[string][]float64{}
				for b.Loop() {
					for _, row := range rows {
						o := r.Play(row, with == "twok")
						gaps[row.Name] = append(gaps[row.Name], o.Gap.Seconds())
						fmt.Printf("%s %s: %+v\n", b.Name(), row.Name, o)
					}
				}
				b.ReportMetric(0, "ns/op")
				for name, all := range gaps {
					b.ReportMetric(median(all), name+"-s")
				}
			})
		}
	}
}

func BenchmarkLeaderCut(b *testing.B)   { play(b, 3, placed.Rows(3)[:1]) }
func BenchmarkLeaderThree(b *testing.B) { play(b, 3, placed.Rows(3)) }
func BenchmarkLeaderFive(b *testing.B)  { play(b, 5, placed.Rows(5)) }

// The costliest process of an idle cluster with mutual TLS. An iteration is 30 s.
func BenchmarkLeaderRest(b *testing.B) {
	for _, members := range []int{3, 5} {
		b.Run(fmt.Sprint(members), func(b *testing.B) {
			r := placed.Start(b, cluster.Options{Members: members, TLS: true})
			r.LaunchAll()
			time.Sleep(10 * time.Second)
			usage := func() map[string]lab.Usage {
				all := map[string]lab.Usage{}
				for site, p := range r.Running {
					u, err := lab.UsageOf(p.PID())
					r.Must(err)
					all[site] = u
				}
				return all
			}
			before, logs := usage(), r.EtcdLogs()
			for b.Loop() {
				time.Sleep(30 * time.Second)
			}
			var most lab.Usage
			for site, u := range usage() {
				most = lab.Usage{RSS: max(most.RSS, u.RSS), RSSAnon: max(most.RSSAnon, u.RSSAnon),
					CPU: max(most.CPU, u.CPU-before[site].CPU)}
			}
			lines := 0
			for site, log := range r.EtcdLogs() {
				lines += strings.Count(log[len(logs[site]):], "\n")
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(100*most.CPU.Seconds()/b.Elapsed().Seconds(), "%-of-a-core")
			b.ReportMetric(float64(most.RSS)/1e6, "resident-MB")
			b.ReportMetric(float64(most.RSSAnon)/1e6, "anonymous-MB")
			b.ReportMetric(float64(lines), "etcd-log-lines")
		})
	}
}
