# HTTPS, so that other pods can send tokens: Prometheus, and clients of keys by HTTP. Store the certificate first:
#
#   kubectl create secret tls chorus-tls --cert=tls.crt --key=tls.key
#
# It must name what callers connect to, such as chorus-http. The servers take a renewed one without a restart.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_TLS_CERT, value: /tls/tls.crt}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_TLS_KEY, value: /tls/tls.key}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: tls, mountPath: /tls, readOnly: true}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: tls, secret: {secretName: chorus-tls, defaultMode: 288}}
      - {op: add, path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme, value: HTTPS}
      - {op: add, path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme, value: HTTPS}
      - {op: add, path: /spec/template/metadata/annotations/prometheus.io~1scheme, value: https}
  - target:
      kind: StatefulSet
      name: chorus
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/startupProbe/httpGet/scheme, value: HTTPS}
  # For https://chorus-http. Port 80 stays, and speaks TLS as well.
  - target:
      kind: Service
      name: chorus-http
    patch: |-
      - {op: add, path: /spec/ports/-, value: {name: https, port: 443, targetPort: http, appProtocol: https}}
