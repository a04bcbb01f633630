# The agent runs etcd, in the operator's container "etcd", in its image and with its command. Set
# the image of twok, the data directory if it is another one, and the variables of your arbiter.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: twok
spec:
  failurePolicy: Fail # a member without its agent would be unprotected
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector:
      matchLabels: {twok: guard}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
    - name: etcd-first
      expression: object.spec.containers[0].name == "etcd" && has(object.spec.containers[0].command)
  # The init container gets the user and the resources of etcd's container. So Pod Security and a
  # quota admit the pod as before, and it keeps its QoS class.
  variables:
    - name: init
      expression: >
        "/spec/initContainers/" + string(size(object.spec.?initContainers.orValue([])))
    - name: user
      expression: dyn(object.spec.containers[0]).?securityContext.orValue({})
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >
          Object{
            spec: Object.spec{
              containers: [
                Object.spec.containers{
                  name: "etcd",
                  env: [
                    Object.spec.containers.env{name: "TWOK_DATA_DIR", value: "/var/lib/etcd"},
                    Object.spec.containers.env{name: "TWOK_HEALTH_LISTEN", value: "0.0.0.0:7380"},
                    Object.spec.containers.env{
                      name: "TWOK_CONFIG_DIR", value: "/etc/twok/settings"
                    },
                    Object.spec.containers.env{
                      name: "TWOK_ARBITER_TOKEN_FILE", value: "/etc/twok/arbiter/token"
                    },
                    Object.spec.containers.env{
                      name: "TWOK_ARBITER_CA_FILE", value: "/etc/twok/arbiter/cert.pem"
                    }
                  ],
                  volumeMounts: [
                    Object.spec.containers.volumeMounts{name: "twok", mountPath: "/twok"},
                    Object.spec.containers.volumeMounts{
                      name: "twok-settings", mountPath: "/etc/twok/settings"
                    },
                    Object.spec.containers.volumeMounts{
                      name: "twok-arbiter", mountPath: "/etc/twok/arbiter"
                    }
                  ]
                }
              ],
              volumes: [
                Object.spec.volumes{name: "twok", emptyDir: Object.spec.volumes.emptyDir{}},
                Object.spec.volumes{
                  name: "twok-settings",
                  configMap: Object.spec.volumes.configMap{name: "twok"}
                },
                Object.spec.volumes{
                  name: "twok-arbiter",
                  secret: Object.spec.volumes.secret{secretName: "twok-arbiter"}
                }
              ]
            }
          }
    # What an ApplyConfiguration may not contain: commands, and a probe that may be of another kind.
    - patchType: JSONPatch
      jsonPatch:
        expression: >
          (has(object.spec.initContainers) ? [] : [
            JSONPatch{op: "add", path: "/spec/initContainers", value: []}
          ]) + [
            JSONPatch{
              op: "add", path: "/spec/initContainers/-",
              value: Object.spec.initContainers{
                name: "twok",
                image: "localhost/twok:dev",
                imagePullPolicy: "IfNotPresent",
                args: ["install", "/twok/twok"],
                volumeMounts: [
                  Object.spec.initContainers.volumeMounts{name: "twok", mountPath: "/twok"}
                ],
                securityContext: Object.spec.initContainers.securityContext{
                  allowPrivilegeEscalation: false,
                  seccompProfile: Object.spec.initContainers.securityContext.seccompProfile{
                    type: "RuntimeDefault"
                  },
                  capabilities: Object.spec.initContainers.securityContext.capabilities{
                    drop: ["ALL"]
                  }
                }
              }
            },
            JSONPatch{
              op: "replace", path: "/spec/containers/0/command",
              value: ["/twok/twok", "agent", "--"] + object.spec.containers[0].command
            },
            JSONPatch{
              op: "add", path: "/spec/containers/0/livenessProbe",
              value: Object.spec.containers.livenessProbe{
                httpGet: Object.spec.containers.livenessProbe.httpGet{path: "/livez", port: 7380}
              }
            },
            JSONPatch{
              op: "copy", from: "/spec/containers/0/resources", path: variables.init + "/resources"
            }
          ] + ["runAsNonRoot", "runAsUser", "runAsGroup"].filter(k, k in variables.user).map(k,
            JSONPatch{
              op: "add", path: variables.init + "/securityContext/" + k, value: variables.user[k]
            })
---
# The policy holds in all namespaces.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: twok
spec:
  policyName: twok
