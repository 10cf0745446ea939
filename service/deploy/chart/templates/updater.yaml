{{- if not .Values.manualUpdate }}
{{- $name := print .Release.Name "-updater" }}
{{- /* The services and the disruption budget must not select this pod. */}}
{{- $labels := dict "app.kubernetes.io/name" "tidemark-updater" "app.kubernetes.io/instance" .Release.Name | toJson }}
# Replaces an outdated pod while all others are ready.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  minReadySeconds: 5 # Helm changes the StatefulSet after this object
  progressDeadlineSeconds: 2147483647 # none: a member may take hours to catch up
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        # Each change of the members makes a new pod here, for which helm --wait waits.
        checksum/members: {{ include (print .Template.BasePath "/members.yaml") . | sha256sum | quote }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "tidemark.pod" . | nindent 6 }}
      containers:
        - name: updater
          image: {{ .Values.updaterImage | default .Values.image | quote }}
          args: [updater, {{ quote .Release.Name }}, "--listen=:8081"]
          ports:
            - {name: probe, containerPort: 8081}
          readinessProbe:
            httpGet: {path: /readyz, port: probe}
            periodSeconds: 2
            failureThreshold: 1
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 200m, memory: 128Mi}
          {{- include "tidemark.container" . | nindent 10 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ quote .Release.Name }}]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $.Release.Name }}-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}} # in the namespace of this binding
{{- end }}
