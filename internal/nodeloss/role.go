package nodeloss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/auth/rbac/validation"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

const (
	// Account names the controller's ServiceAccount in kube-system, its ClusterRole and their binding.
	Account = "twok-node-loss"

	accountsPath = "/api/v1/namespaces/kube-system/serviceaccounts"
	rolesPath    = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
	bindingsPath = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
	classesPath  = "/apis/scheduling.k8s.io/v1/priorityclasses"
)

func rule(verb, group string, resources ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{Verbs: []string{verb}, APIGroups: []string{group}, Resources: resources}
}

// Rules are all that the controller of a control-plane node may do.
var Rules = []rbacv1.PolicyRule{
	rule("get", "", "nodes"),
	rule("get", "apps", "replicasets"),
	rule("list", "", "nodes", "pods", "namespaces", "services", "persistentvolumeclaims",
		"persistentvolumes"),
	rule("list", "apps", "replicasets", "deployments", "statefulsets", "daemonsets"),
	rule("list", "admissionregistration.k8s.io", "validatingwebhookconfigurations",
		"mutatingwebhookconfigurations"),
	rule("list", "storage.k8s.io", "csidrivers"),
	rule("list", "discovery.k8s.io", "endpointslices"),
	rule("list", "coordination.k8s.io", "leases"),
	rule("patch", "", "nodes", "nodes/status", "pods/status"),
	rule("patch", "discovery.k8s.io", "endpointslices"),
	rule("patch", "coordination.k8s.io", "leases"),
	rule("delete", "", "pods"),
	rule("create", "", "events", "pods"),
}

// Grant gives the account its role, and returns a token of it. It writes only what is missing,
// because admission may refuse writes while a node is lost, and a newer release may have added
// rules.
func Grant(ctx context.Context, admin *kube.Client, validFor time.Duration) (string, error) {
	meta := metav1.ObjectMeta{Name: Account}
	_, accountErr := ensure(ctx, admin, accountsPath, &corev1.ServiceAccount{ObjectMeta: meta})
	_, bindingErr := ensure(ctx, admin, bindingsPath, &rbacv1.ClusterRoleBinding{ObjectMeta: meta,
		RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: Account},
		Subjects: []rbacv1.Subject{
			{Kind: rbacv1.ServiceAccountKind, Namespace: metav1.NamespaceSystem, Name: Account}}})
	if err := cmp.Or(accountErr, bindingErr, ensureRole(ctx, admin)); err != nil {
		return "", fmt.Errorf("grant the ServiceAccount kube-system/%s its role: %w", Account, err)
	}
	var request authenticationv1.TokenRequest
	request.Spec.ExpirationSeconds = new(int64(validFor.Seconds()))
	answer, err := kube.Exchange[authenticationv1.TokenRequest](ctx, admin, http.MethodPost,
		accountsPath+"/"+Account+"/token", request)
	if err != nil {
		return "", err
	}
	return answer.Status.Token, nil
}

// EnsureStandInClass creates the PriorityClass without which no stand-in is admitted.
func EnsureStandInClass(ctx context.Context, admin *kube.Client) error {
	_, err := ensure(ctx, admin, classesPath, standInClass())
	return err
}

func standInClass() *schedulingv1.PriorityClass {
	return &schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: placement.StandInClass},
		Value: math.MinInt32, PreemptionPolicy: new(corev1.PreemptNever),
		Description: "For the pods that twok starts while a node is lost."}
}

func ensure[T metav1.Object](ctx context.Context, admin *kube.Client, collection string,
	wanted T) (T, error) {
	stored, err := kube.GetOptional[T](ctx, admin, collection+"/"+wanted.GetName())
	if stored != nil || err != nil {
		return ptr.Deref(stored, wanted), err
	}
	err = kube.Send(ctx, admin, http.MethodPost, collection, wanted)
	if kube.IsConflict(err) { // another node was first
		return wanted, nil
	}
	return wanted, err
}

func ensureRole(ctx context.Context, admin *kube.Client) error {
	role, err := ensure(ctx, admin, rolesPath,
		&rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: Account}, Rules: Rules})
	if err != nil {
		return err
	}
	covers, missing := validation.Covers(role.Rules, Rules)
	if covers {
		return nil
	}
	role.Rules = append(role.Rules, missing...)
	return kube.Send(ctx, admin, http.MethodPut, rolesPath+"/"+Account, role)
}

// CheckAccess says why a client cannot act as the controller.
func CheckAccess(ctx context.Context, api *kube.Client, self string) error {
	_, err := api.Request(ctx, http.MethodGet, kube.NodePath(self)+fromCache, nil)
	return err
}

func revoke(ctx context.Context, admin *kube.Client) (err error) {
	for _, collection := range []string{bindingsPath, rolesPath, accountsPath} {
		err = errors.Join(err, admin.Delete(ctx, collection+"/"+Account, kube.DeleteOptions{}))
	}
	return err
}
