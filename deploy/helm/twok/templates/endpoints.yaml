{{- if .Values.endpoints.enabled }}
{{- include "twok.account" (dict "root" . "name" "twok-endpoints") }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: twok-endpoints
  namespace: {{ quote .Release.Namespace }}
  labels: {app.kubernetes.io/name: twok-endpoints}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: twok-endpoints}
  template:
    metadata:
      labels: {app.kubernetes.io/name: twok-endpoints}
    spec:
      serviceAccountName: twok-endpoints
      {{- include "twok.pod" . | nindent 6 }}
      {{- include "twok.controlPlane" "Exists" | nindent 6 }}
      containers:
        - name: endpoints
          {{- include "twok.image" . | nindent 10 }}
          args:
            - endpoints
            - --mode={{ .Values.endpoints.mode }}
            - --health-listen={{ if not (or .Values.monitoring.podMonitor .Values.monitoring.ownScrape) }}127.0.0.1{{ end }}:7382
            - --server={{ .Values.proxy.url }}
            - --port={{ splitList ":" .Values.apiserver | last }}
            - {{ print "--witness=" (.Values.endpoints.witness | default "") | quote }}
          env:
            - {name: TWOK_ENDPOINTS_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          ports:
            - {name: health, containerPort: 7382}
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: health}
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /livez, port: health}
            timeoutSeconds: 10
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          {{- include "twok.unprivileged" . | nindent 10 }}
{{- end }}
