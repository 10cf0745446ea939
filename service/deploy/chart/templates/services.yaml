# Clients begin here, at any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tidemark.labels" . | nindent 4 }}
spec:
  selector: {{- include "tidemark.labels" . | nindent 4 }}
  ports:
    - {name: api, port: 8080, targetPort: api}
    - {name: kafka, port: 9092, targetPort: kafka}
---
# Gives each pod a host name.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "tidemark.labels" . | nindent 4 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the members need each other to become ready
  selector: {{- include "tidemark.labels" . | nindent 4 }}
  ports:
    - {name: api, port: 8080, targetPort: api}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: peer, port: 7070, targetPort: peer}
{{- if (.Values.serviceMonitor).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- merge (include "tidemark.texts" .Values.serviceMonitor.labels | fromJson) (include "tidemark.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "tidemark.labels" . | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: api
      path: /metrics
      scheme: {{ include "tidemark.scheme" . }}
      {{- with .Values.tlsSecret }}
      tlsConfig:
        serverName: {{ $.Release.Name }}.{{ $.Release.Namespace }}.svc
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      {{- if .Values.authSecret }}
      authorization:
        credentials: {name: {{ required "set serviceMonitor.tokenSecret" .Values.serviceMonitor.tokenSecret | quote }}, key: token}
      {{- end }}
{{- end }}
