# Static configuration for Traefik 3.7: /etc/traefik/traefik.yaml. Edit the lines that end in "# change".
entryPoints:
  websecure:
    address: ":443" # change
    http:
      tls: {}
      # Secret names may contain these characters.
      encodedCharacters:
        allowEncodedHash: true
        allowEncodedPercent: true
        allowEncodedQuestionMark: true
        allowEncodedSemicolon: true
providers:
  # Put traefik-openbao.yaml here, and traefik-secrets-api.yaml if you run that service.
  file:
    directory: /etc/traefik/dynamic # change
global:
  checkNewVersion: false
  sendAnonymousUsage: false
