{{- /* Refuses a value that would have no effect, or that contradicts another. values.schema.json checks the types. */}}
{{- define "tidemark.check" -}}
{{- $v := .Values }}
{{- include "tidemark.checkAccess" . }}
{{- if and (not $v.peerSecret) (or (ne $v.peerCert "tls.crt") (ne $v.peerKey "tls.key")) }}
  {{- fail "peerCert and peerKey have no effect without peerSecret" }}
{{- end }}
{{- if and $v.manualUpdate $v.updaterImage }}
  {{- fail "updaterImage has no effect with manualUpdate" }}
{{- end }}
{{- if has $v.antiAffinity (list "soft" "hard" "preferred" "required" "true" "false") }}
  {{- fail (printf `antiAffinity is %q, want a label of the nodes, such as kubernetes.io/hostname, or ""` $v.antiAffinity) }}
{{- end }}
{{- if not (regexMatch `^([\w.-]|\$\(\w+\))*$|^\[.+\]$` ($v.advertisedHost | default "")) }}
  {{- fail (printf "advertisedHost is %q, want a host without a scheme or a port" $v.advertisedHost) }}
{{- end }}
{{- with (include "tidemark.pod" . | fromYaml).securityContext }}
  {{- if and .runAsNonRoot (eq (toString .runAsUser) "0") }}
    {{- fail "podSecurityContext.runAsUser is 0: also set podSecurityContext.runAsNonRoot=false" }}
  {{- end }}
{{- end }}
{{- with $v.serviceMonitor }}
  {{- if and (or .labels .tokenSecret) (not (kindIs "bool" .enabled)) }}
    {{- fail "set serviceMonitor.enabled: without it, the other values of serviceMonitor have no effect" }}
  {{- else if and .enabled .tokenSecret (not $v.authSecret) }}
    {{- fail "serviceMonitor.tokenSecret has no effect without authSecret" }}
  {{- end }}
{{- end }}
{{- include "tidemark.checkEnv" . }}
{{- include "tidemark.checkAmounts" . }}
{{- include "tidemark.checkReplicas" . }}
{{- end }}

{{- /* The server would refuse these settings too, but only in the pod. A test compares the two verdicts. */}}
{{- define "tidemark.checkAccess" -}}
{{- $v := .Values }}
{{- $own := include "tidemark.texts" (include "tidemark.ownEnv" . | fromYaml) | fromJson }}
{{- $env := include "tidemark.env" . | fromJson }}
{{- range $name := list "CONFIG" "TOKENS" "ACL" "KEYS" "CLIENT_CA" "TLS_CERT" "TLS_KEY" "PEER_CERT" "PEER_KEY" "PEER_CA" }}
  {{- if and (hasKey $env (print "TIDEMARK_" $name)) (not (get $env (print "TIDEMARK_" $name))) }}
    {{- fail (printf "env.TIDEMARK_%s is empty: remove it, or name a file" $name) }}
  {{- end }}
{{- end }}
{{- $guards := dict "TIDEMARK_TOKENS" "authSecret" "TIDEMARK_ACL" "authSecret" "TIDEMARK_PEER_CA" "peerSecret" }}
{{- range list "insecure" "allowAnonymous" "kafkaAllowAnonymous" "peerAllowAnonymous" }}
  {{- $_ := set $guards (print "TIDEMARK_" (snakecase . | upper)) . }}
{{- end }}
{{- range $name, $value := $guards }}
  {{- if and (hasKey $own $name) (ne (get $env $name) (get $own $name)) }}
    {{- fail (printf "env.%s contradicts %s: remove it from env" $name $value) }}
  {{- end }}
{{- end }}
{{- $identifies := or $env.TIDEMARK_TOKENS $env.TIDEMARK_CLIENT_CA }}
{{- $wanted := list }}
{{- if not (or $v.tlsSecret $v.insecure) }}
  {{- $wanted = append $wanted "set tlsSecret, or insecure=true for clients without TLS" }}
{{- end }}
{{- if not (or $identifies $v.allowAnonymous) }}
  {{- $wanted = append $wanted "set authSecret, or allowAnonymous=true to let anyone in over gRPC and HTTP" }}
{{- end }}
{{- if not (or $identifies $v.kafkaAllowAnonymous (eq (toString $env.TIDEMARK_KAFKA_LISTEN) "off")) }}
  {{- $wanted = append $wanted "set authSecret, or kafkaAllowAnonymous=true to let any Kafka client in" }}
{{- end }}
{{- if not (or $env.TIDEMARK_PEER_CERT $v.peerAllowAnonymous) }}
  {{- $wanted = append $wanted "set peerSecret, or peerAllowAnonymous=true to let anyone act as a member" }}
{{- else if and $env.TIDEMARK_PEER_CERT $v.peerAllowAnonymous }}
  {{- $wanted = append $wanted "peerAllowAnonymous contradicts peerSecret: set only one of them" }}
{{- end }}
{{- with $wanted }}
  {{- fail (join "; " .) }}
{{- end }}
{{- end }}

{{- define "tidemark.checkEnv" -}}
{{- $v := .Values }}
{{- $own := include "tidemark.ownEnv" . | fromYaml }}
{{- $env := include "tidemark.env" . | fromJson }}
{{- $known := regexFindAll `TIDEMARK_\w+` (.Files.Get "variables.txt") -1 }}
{{- $fixed := dict "TIDEMARK_LISTEN" (list ":8080") "TIDEMARK_KAFKA_LISTEN" (list ":9092" "off") "TIDEMARK_PEER_LISTEN" (list ":7070") }}
{{- range $name, $value := $env }}
  {{- $unused := not (contains (printf "$(%s)" $name) (toJson $env)) }}
  {{- $meant := print "TIDEMARK_" (upper $name | replace "-" "_") }}
  {{- if and (or $unused (hasPrefix "TIDEMARK_" $name)) (hasPrefix "TIDEMARK" (upper $name)) (not (has $name $known)) }}
    {{- fail (printf "env.%s has no effect: variables.txt in the chart lists the names" $name) }}
  {{- else if and $unused (has $meant $known) }}
    {{- fail (printf "env.%s has no effect, want %s" $name $meant) }}
  {{- else if and (hasKey $fixed $name) (not (has (trimPrefix "0.0.0.0" $value) (get $fixed $name))) }}
    {{- fail (printf "env.%s is %q, want %s: the services and the probes have fixed ports" $name $value (get $fixed $name | join " or ")) }}
  {{- end }}
{{- end }}
{{- if hasKey $env "TIDEMARK_NAME" }}
  {{- fail "remove env.TIDEMARK_NAME: each member has the name of its pod" }}
{{- else if not (regexMatch "^/data(/|$)" (clean $env.TIDEMARK_DATA)) }}
  {{- fail "env.TIDEMARK_DATA is outside the volume, want /data or a directory in it" }}
{{- else if eq (toString $env.TIDEMARK_MEMORY) "true" }}
  {{- fail "remove env.TIDEMARK_MEMORY: a member needs its volume" }}
{{- else if eq (toString $env.TIDEMARK_BOOTSTRAP) "true" }}
  {{- fail "remove env.TIDEMARK_BOOTSTRAP: each pod would found a cluster" }}
{{- else if ne (empty $env.TIDEMARK_TLS_CERT) (empty $v.tlsSecret) }}
  {{- fail "env.TIDEMARK_TLS_CERT contradicts tlsSecret: only tlsSecret turns TLS on or off" }}
{{- else if and $v.rackLabel (hasKey $env "TIDEMARK_RACK") }}
  {{- fail "env.TIDEMARK_RACK contradicts rackLabel: set only one of them" }}
{{- else if and $v.advertisedHost (not (contains (toString $v.advertisedHost) (print $env.TIDEMARK_ADVERTISE $env.TIDEMARK_KAFKA_ADVERTISE))) }}
  {{- fail "advertisedHost has no effect with env.TIDEMARK_ADVERTISE and env.TIDEMARK_KAFKA_ADVERTISE" }}
{{- end }}
{{- range $value := list "replicationFactor" "peerCert" "peerKey" }}
  {{- $name := print "TIDEMARK_" (snakecase $value | upper) }}
  {{- $chosen := and (get $v $value) (not (has (get $v $value) (list "tls.crt" "tls.key"))) }}
  {{- if and $chosen (ne (get $env $name) (get $own $name | toString)) }}
    {{- fail (printf "env.%s contradicts %s: set only one of them" $name $value) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "tidemark.checkAmounts" -}}
{{- $env := include "tidemark.env" . | fromJson }}
{{- $resources := .Values.resources | default dict }}
{{- $limits := $resources.limits | default dict }}
{{- include "tidemark.atMost" (list "replicationFactor" $env.TIDEMARK_REPLICATION_FACTOR "replicas" .Values.replicas) }}
{{- include "tidemark.atMost" (list "env.TIDEMARK_RESERVE" $env.TIDEMARK_RESERVE "storage.size" .Values.storage.size) }}
{{- range $name, $request := $resources.requests }}
  {{- include "tidemark.atMost" (list (print "resources.requests." $name) $request (print "resources.limits." $name) (get $limits $name)) }}
{{- end }}
{{- include "tidemark.atMost" (list "env.GOMEMLIMIT" $env.GOMEMLIMIT "resources.limits.memory" $limits.memory) }}
{{- if or $env.TIDEMARK_REQUEST_BUDGET $env.TIDEMARK_ANSWER_BUDGET }}
  {{- $requests := include "tidemark.number" ($env.TIDEMARK_REQUEST_BUDGET | default "256MiB") }}
  {{- $answers := include "tidemark.number" ($env.TIDEMARK_ANSWER_BUDGET | default "128MiB") }}
  {{- $sum := printf "%.0fMiB" (divf (addf $requests $answers) 1048576) }}
  {{- include "tidemark.atMost" (list "the sum of TIDEMARK_REQUEST_BUDGET and TIDEMARK_ANSWER_BUDGET" $sum "resources.limits.memory" $limits.memory) }}
{{- end }}
{{- end }}

{{- /* Takes a name, its amount, the name of a limit, and the limit. Each amount may be missing. */}}
{{- define "tidemark.atMost" -}}
{{- $limit := include "tidemark.number" (index . 3) | float64 }}
{{- if and $limit (gt (include "tidemark.number" (index . 1) | float64) $limit) }}
  {{- fail (printf "%s is %v, but %s is only %v: change one of them" (index . 0) (index . 1) (index . 2) (index . 3)) }}
{{- end }}
{{- end }}

{{- /* The number in a quantity of Kubernetes, or in a size of the server. It is 0 for any other text. */}}
{{- define "tidemark.number" -}}
{{- $text := toString . | nospace }}
{{- $unit := regexFind "[a-zA-Z]*$" $text }}
{{- $factors := dict "" 1 "k" 1e3 "m" 1e6 "g" 1e9 "t" 1e12 "ki" 1024 "mi" 1048576 "gi" 1073741824 "ti" 1099511627776 }}
{{- mulf (trimSuffix $unit $text) (eq $unit "m" | ternary 0.001 (get $factors (lower $unit | trimSuffix "b"))) }}
{{- end }}

{{- /* Kubernetes stops all surplus pods at once. A removed member is never ready. Without a cluster, lookup finds nothing. */}}
{{- define "tidemark.checkReplicas" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" 0 }}
{{- range untilStep (int .Values.replicas) (int $running) 1 }}
  {{- $pod := print $.Release.Name "-" . }}
  {{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list }}
    {{- if and (eq .type "Ready") (eq .status "True") }}
      {{- fail (printf `replicas is %v, which would stop the member %s: first run "tidemark members remove %[2]s"` $.Values.replicas $pod) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
