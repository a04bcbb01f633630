// Package fleet sets up the machines on which tests install twok as an administrator does. Each
// machine has systemd, a site of its own, the names of all sites, and the .deb in root's home.
//
//	func TestMain(m *testing.M) { os.Exit(network.RunTests(m, fleet.Enabled(), download)) }
//
//	fleet.Want(t)
//	f := fleet.New(t, network.Config{Sites: []string{"a", "b", "arbiter"}})
//	third := f.Boot("arbiter", lab.Hardware{})
//	fleet.InstallPackage(third.Shell)
//	joinToken := fleet.InstallArbiter(third.Shell, fleet.ArbiterHost)
//
// TWOK_DIST is the directory of the package. How etcd is configured is up to each test.
package fleet
