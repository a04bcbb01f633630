# Set the image of twok. Settings are the keys of the ConfigMap twok-leader in the pods' namespace,
# which may be missing. The sidecar gets the Secrets that etcd's container has, at the same paths,
# and that container's user, so that Pod Security admits both or neither.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: twok-leader
spec:
  failurePolicy: Ignore # a member without the sidecar is better than no member
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector:
      matchLabels: {twok: leader}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
    - name: etcd-without-sidecar
      expression: >
        object.spec.containers.exists(c, c.name == "etcd") &&
        !object.spec.containers.exists(c, c.name == "twok-leader")
  variables:
    - name: secrets
      expression: >
        object.spec.containers.filter(c, c.name == "etcd")[0].?volumeMounts.orValue([]).filter(m,
          object.spec.volumes.exists(v, v.name == m.name && (has(v.secret) || has(v.projected))))
    - name: user
      expression: >
        dyn(object.spec.containers.filter(c, c.name == "etcd")[0]).?securityContext.orValue({})
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >
          (has(object.spec.volumes) ? [] : [
            JSONPatch{op: "add", path: "/spec/volumes", value: []}
          ]) + [
            JSONPatch{
              op: "add", path: "/spec/volumes/-",
              value: Object.spec.volumes{
                name: "twok-leader",
                configMap: Object.spec.volumes.configMap{name: "twok-leader", optional: true}
              }
            },
            JSONPatch{
              op: "add", path: "/spec/containers/-",
              value: Object.spec.containers{
                name: "twok-leader",
                image: "localhost/twok:dev",
                imagePullPolicy: "IfNotPresent",
                args: ["leader"],
                env: [
                  Object.spec.containers.env{name: "TWOK_HEALTH_LISTEN", value: ":7381"},
                  Object.spec.containers.env{name: "TWOK_CONFIG_DIR", value: "/etc/twok/leader"}
                ],
                ports: [Object.spec.containers.ports{name: "twok-leader", containerPort: 7381}],
                livenessProbe: Object.spec.containers.livenessProbe{
                  httpGet: Object.spec.containers.livenessProbe.httpGet{path: "/livez", port: 7381}
                },
                resources: Object.spec.containers.resources{
                  requests: {"cpu": "10m", "memory": "32Mi"},
                  limits: {"cpu": "200m", "memory": "128Mi"}
                },
                volumeMounts: [
                  Object.spec.containers.volumeMounts{
                    name: "twok-leader", mountPath: "/etc/twok/leader"
                  }
                ],
                securityContext: Object.spec.containers.securityContext{
                  allowPrivilegeEscalation: false,
                  readOnlyRootFilesystem: true,
                  seccompProfile: Object.spec.containers.securityContext.seccompProfile{
                    type: "RuntimeDefault"
                  },
                  capabilities: Object.spec.containers.securityContext.capabilities{drop: ["ALL"]}
                }
              }
            }
          ] + dyn(variables.secrets).map(m, JSONPatch{
            op: "add",
            path: "/spec/containers/" + string(size(object.spec.containers)) + "/volumeMounts/-",
            value: Object.spec.containers.volumeMounts{
              name: m.name, mountPath: m.mountPath, subPath: m.?subPath.orValue(""), readOnly: true
            }
          }) + ["runAsNonRoot", "runAsUser", "runAsGroup"].filter(k, k in variables.user).map(k,
            JSONPatch{
              op: "add", value: variables.user[k],
              path: "/spec/containers/" + string(size(object.spec.containers)) + "/securityContext/" + k
            })
---
# The policy holds in all namespaces.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: twok-leader
spec:
  policyName: twok-leader
