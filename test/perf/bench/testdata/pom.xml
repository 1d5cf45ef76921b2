<!-- PerfTest, for perftest_test.go. Maven only downloads it. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>amqpd</groupId>
  <artifactId>perftest</artifactId>
  <version>1</version>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
  </properties>
  <dependencies>
    <dependency>
      <groupId>com.rabbitmq</groupId>
      <artifactId>perf-test</artifactId>
      <version>2.22.1</version>
    </dependency>
  </dependencies>
</project>
