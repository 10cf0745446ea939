{{- include "tidemark.check" . }}
{{- $secrets := dict "tls" .Values.tlsSecret "peer" .Values.peerSecret "auth" .Values.authSecret }}
{{- $env := include "tidemark.env" . | fromJson }}
{{- $seeds := list }}
{{- range until (int .Values.replicas) }}
{{- $seeds = append $seeds (printf "%s-%d=%[1]s-%[2]d.%s:7070" $.Release.Name . (include "tidemark.domain" $)) }}
{{- end }}
# All pods are seeds, so any one with data prevents a second cluster. The list is outside the pods'
# template, so a change of replicas restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-seeds
  labels: {{- include "tidemark.labels" . | nindent 4 }}
data:
  TIDEMARK_SEEDS: {{ join "," $seeds }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tidemark.labels" . | nindent 4 }}
  annotations:
    ignore-check.kube-linter.io/unset-cpu-requirements: a limit would pause the member, and cause elections
    ignore-check.kube-linter.io/deprecated-service-account-field: it equals serviceAccountName
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-members
  podManagementPolicy: Parallel # no pod is ready without the others
  # A rolling update would stop a pod while one with a lower number is down. See updater.yaml.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "tidemark.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "tidemark.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ include "tidemark.texts" . }}
      {{- end }}
    spec:
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      serviceAccount: {{ quote . }} # Kubernetes would fill this in, and restore the name from it after its removal
      {{- end }}
      automountServiceAccountToken: false
      {{- include "tidemark.pod" . | nindent 6 }}
      {{- with .Values.antiAffinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ . }}
              labelSelector:
                matchLabels: {{- include "tidemark.labels" $ | nindent 18 }}
      {{- end }}
      containers:
        - name: tidemark
          image: {{ required "set image: build it from service/deploy/Dockerfile" .Values.image | quote }}
          args: [serve, "--listen=:8080", "--kafka-listen={{ $env.TIDEMARK_KAFKA_LISTEN | default `:9092` }}", "--peer-listen=:7070"]
          envFrom:
            - configMapRef: {name: {{ .Release.Name }}-seeds}
          env:
            - name: TIDEMARK_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- with .Values.rackLabel }}
            - name: TIDEMARK_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}}
            {{- end }}
            {{- range $name, $value := $env }}
            - name: {{ quote $name }}
              value: {{ quote $value }}
            {{- end }}
          ports:
            - {name: api, containerPort: 8080}
            - {name: kafka, containerPort: 9092}
            - {name: peer, containerPort: 7070}
          # /livez answers from the start, even while the server opens its logs or waits for its seeds.
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: {{ include "tidemark.scheme" . | upper }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ include "tidemark.scheme" . | upper }}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson .Values.resources }}
          {{- include "tidemark.container" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- range $kind, $name := $secrets }}{{ if $name }}
            - {name: {{ $kind }}, mountPath: /etc/tidemark/{{ $kind }}, readOnly: true}
            {{- end }}{{ end }}
      volumes:
        {{- range $kind, $name := $secrets }}{{ if $name }}
        - {name: {{ $kind }}, secret: {secretName: {{ quote $name }}, defaultMode: 288}} # 0440
        {{- end }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tidemark.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tidemark.labels" . | nindent 6 }}
