# Every kind of user and permission, and text that could be mistaken for YAML, a template or a variable.
tls: {clientCertAuth: true}
auth:
  users:
    - {name: app, existingSecret: app-store, roles: [app]}
    - {name: admin, existingSecret: store-holdfast, existingSecretPasswordKey: admin-password, roles: [root]}
    - {name: "a: \"b\" #c\n---\n$(POD_NAME) {{ .Release.Name }} é\x7f\N\L", existingSecret: "123", existingSecretPasswordKey: "1e3", roles: ["null", app]}
    - {name: twin, existingSecret: app-store}
    - {name: apiserver, noPassword: true, roles: [app]}
    - {name: old, absent: true}
  roles:
    - name: app
      permissions:
        - {access: readwrite, prefix: /app/}
        - {access: read, key: /version}
        - {access: read, key: a, rangeEnd: b}
        - {access: readwrite, v2Path: /app/*}
    - name: "null"
      permissions:
        - {access: read, prefix: ""}
        - {access: write, key: "*x\t'$$(HOME)\\\n"}
    - {name: empty}
    - {name: legacy, absent: true}
