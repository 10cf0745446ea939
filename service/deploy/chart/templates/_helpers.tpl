{{- define "tidemark.labels" -}}
app.kubernetes.io/name: tidemark
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- /* A pod's host name is its own name, a dot, and this. */}}
{{- define "tidemark.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tidemark.scheme" -}}
{{ if .Values.tlsSecret }}https{{ else }}http{{ end }}
{{- end }}

{{- /* The settings that may use $(TIDEMARK_NAME), and that the value env overrides. */}}
{{- define "tidemark.ownEnv" -}}
{{- $scheme := include "tidemark.scheme" . }}
{{- $pod := print "$(TIDEMARK_NAME)." (include "tidemark.domain" .) }}
{{- with .Values }}
TIDEMARK_DATA: /data
TIDEMARK_LOG_FORMAT: json
TIDEMARK_PEER_ADVERTISE: {{ $pod }}:7070
TIDEMARK_ADVERTISE: {{ $scheme }}://{{ .advertisedHost | default $pod }}:8080
TIDEMARK_KAFKA_ADVERTISE: "{{ .advertisedHost | default $pod }}:9092"
TIDEMARK_SERVER: {{ $scheme }}://{{ $pod }}:8080 # for kubectl exec, like TIDEMARK_CA
{{- if .tlsSecret }}
TIDEMARK_CA: /etc/tidemark/tls/ca.crt
TIDEMARK_TLS_CERT: /etc/tidemark/tls/tls.crt
TIDEMARK_TLS_KEY: /etc/tidemark/tls/tls.key
{{- end }}
{{- if .peerSecret }}
TIDEMARK_PEER_CA: /etc/tidemark/peer/ca.crt
TIDEMARK_PEER_CERT: /etc/tidemark/peer/{{ .peerCert }}
TIDEMARK_PEER_KEY: /etc/tidemark/peer/{{ .peerKey }}
{{- end }}
{{- if .authSecret }}
TIDEMARK_TOKENS: /etc/tidemark/auth/tokens
TIDEMARK_ACL: /etc/tidemark/auth/acl.json
{{- end }}
# These are set even if they are false, so that a file of TIDEMARK_CONFIG cannot open a port.
TIDEMARK_INSECURE: {{ .insecure | default false }}
TIDEMARK_ALLOW_ANONYMOUS: {{ .allowAnonymous | default false }}
TIDEMARK_KAFKA_ALLOW_ANONYMOUS: {{ .kafkaAllowAnonymous | default false }}
TIDEMARK_PEER_ALLOW_ANONYMOUS: {{ .peerAllowAnonymous | default false }}
{{- if .replicationFactor }}
TIDEMARK_REPLICATION_FACTOR: {{ .replicationFactor }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The settings of the chart and of the value env, in JSON. YAML reads a bare off as false. */}}
{{- define "tidemark.env" -}}
{{- $env := include "tidemark.texts" (include "tidemark.ownEnv" . | fromYaml) | fromJson }}
{{- range $name, $value := include "tidemark.texts" .Values.env | fromJson }}
  {{- $off := and (eq $value "false") (has $name (list "TIDEMARK_SCRUB_RATE" "TIDEMARK_KAFKA_LISTEN")) }}
  {{- $_ := set $env $name ($off | ternary "off" $value) }}
{{- end }}
{{- toJson $env }}
{{- end }}

{{- /* A map in JSON, with each value as a string, and without the nulls. */}}
{{- define "tidemark.texts" -}}
{{- $texts := dict }}
{{- range $name, $value := . }}
  {{- if not (kindIs "invalid" $value) }}
    {{- $_ := set $texts $name (kindIs "string" $value | ternary $value (toJson $value)) }}
  {{- end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{- /* The fields that the pods of the members and of the updater share. */}}
{{- define "tidemark.pod" -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- range $name, $value := .Values.podSecurityContext }}
  {{- $_ := set $security $name $value }}
{{- end -}}
enableServiceLinks: false # their variables could begin with TIDEMARK_
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ include "tidemark.texts" .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {{ toJson $security }}
{{- end }}

{{- define "tidemark.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
