name: Install Java
description: Installs the JDK and Maven, because the runners' defaults are too old.
runs:
  using: composite
  steps:
    - uses: actions/setup-java@d1374f8ac74474200d16ef8ecee22c7ae7a51880 # v6.3.0
      with:
        distribution: temurin
        java-version: "25"
    - shell: bash
      env:
        VERSION: 3.10.3
        SHA512: 7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff
      run: | # zizmor: ignore[github-env] The folder's name is fixed, and its content is verified.
        cd "$RUNNER_TEMP"
        curl --fail --silent --show-error --retry 3 --output maven.tar.gz \
          "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz"
        openssl dgst -sha512 maven.tar.gz | grep --quiet "$SHA512"
        tar -xzf maven.tar.gz
        echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >> "$GITHUB_PATH"
